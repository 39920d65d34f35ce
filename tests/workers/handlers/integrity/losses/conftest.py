"""The bench for a damaged segment."""

from importlib import import_module

import pytest

from objstore_core.base.io import bridge


@pytest.fixture
def bench(drives, journaled, at_once, monkeypatch):
    support = import_module("tests.support.lost_data")  # after Django's setup
    monkeypatch.setattr("workers.handlers.integrity.scrub_metadata.scrub", support.pass_comparison)
    made = support.Damaged(drives)
    yield made
    bridge.run(made.segments.close())
    bridge.run(made.lanes.close())
