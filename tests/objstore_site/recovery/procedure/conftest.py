import importlib

import pytest


@pytest.fixture
def source(django_db_blocker, tmp_path):
    # A conftest may be loaded before Django is set up, and models need that.
    rebuilt = importlib.import_module("tests.support.rebuilt")
    with rebuilt.source_and_target(django_db_blocker, tmp_path) as made:
        yield made


@pytest.fixture
def copy(source):
    return importlib.import_module("tests.support.diverged").Diverged(source)


@pytest.fixture
def marks(monkeypatch):
    given = []

    async def mark_ahead(settings, mark, enough):
        given.append(mark)

    monkeypatch.setattr("storage_nodes.cluster.marking.mark_ahead", mark_ahead)
    return given
