"""A host that has met damage in its cluster's database says what it waits for."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from objstore_site.local import start


@pytest.mark.parametrize(
    ("check_s", "repair_s", "waited_s", "text"),
    [
        (0, 0, start.CONFIRM_WITHIN_S, "to confirm the damage"),
        (500, 0, 500, "h1 to finish checking"),
        (500, 200, 700, "its repair on h1. It switches."),
        (10**6, 0, start.CHECK_WITHIN_S, "h1 to finish checking"),
    ],
)
def test_it_waits_for_the_check_and_the_repair(
    tmp_path, monkeypatch, check_s, repair_s, waited_s, text
):
    supervisor = Mock()

    def now():
        return 10 * supervisor.sleep.call_count

    def view():
        return SimpleNamespace(
            primary="h1",
            is_primary_checking=now() < check_s,
            is_primary_damaged=check_s <= now() < check_s + repair_s,
            repair_advice="It switches.",
        )

    monkeypatch.setattr(start, "monotonic", now)
    start.Start(Mock(home=tmp_path), supervisor, Mock(view=view))._wait_for_repair("A bad page.")

    assert now() == waited_s
    assert sum(text in call.args[1] for call in supervisor.terminal.step.mock_calls) > 1
