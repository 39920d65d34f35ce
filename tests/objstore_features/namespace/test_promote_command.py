"""`namespace promote` asks a person before it goes on without the directory's last changes."""

from types import SimpleNamespace
from unittest import mock

import pytest
from django.core.management import CommandError

from objstore_features.namespace.directory import promotion
from tests.support.commands import run, run_on_terminal

pytestmark = pytest.mark.django_db


def test_a_promotion_without_the_directory_needs_consent(monkeypatch):
    here = SimpleNamespace(directory="east", others=["east", "north"], is_directory=False)
    answers = {"north": {}}
    promote = mock.Mock(return_value={"cells_behind": [], "is_handed_over": True})
    monkeypatch.setattr(promotion, "membership", SimpleNamespace(require=lambda: here))
    monkeypatch.setattr(promotion.terms, "exchange_with", lambda here, cells: answers)
    monkeypatch.setattr(promotion, "promote", promote)

    with pytest.raises(CommandError, match="Nothing was changed"):
        run_on_terminal("namespace", "promote")
    promote.assert_not_called()

    assert "No answer from: east." in run_on_terminal("namespace", "promote", typed="yes\n")
    run_on_terminal("namespace", "promote", "--yes")
    run("namespace", "promote")
    answers = {"east": {}}
    run_on_terminal("namespace", "promote")
    assert promote.call_count == 4
