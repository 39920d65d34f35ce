"""The start banner."""

import sys

import pytest

from objstore_core.base.config import config
from objstore_site.supervision.terminal import Terminal

SECRETS = {"secret_key": "SECRET-1", "admin_password": "SECRET-2", "api_token": "SECRET-3"}


@pytest.mark.parametrize("is_terminal", [True, False])
@pytest.mark.parametrize("is_first_start", [True, False])
def test_secrets_are_shown_only_on_a_terminal_at_the_first_start(
    capsys, monkeypatch, is_terminal, is_first_start
):
    monkeypatch.setattr(sys.stdout, "isatty", lambda: is_terminal)
    saved = SECRETS | {"endpoint": "http://127.0.0.1:9000", "access_key": "KEY"}

    Terminal().summary(
        config(), saved, servers="", drives=[], durability="", is_first_start=is_first_start
    )

    banner = capsys.readouterr().out
    shown = {name for name, secret in SECRETS.items() if secret in banner}
    assert shown == (SECRETS.keys() - {"api_token"} if is_terminal and is_first_start else set())
    assert shown or str(config().home / "credentials.json") in banner
