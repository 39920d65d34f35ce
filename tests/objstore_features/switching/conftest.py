"""A private copy of the committed volume."""

import importlib

import pytest


@pytest.fixture
def drives(tmp_path):
    # A conftest may be loaded before Django is set up.
    switched = importlib.import_module("tests.support.minio_history.switched")
    return switched.unpack_golden(tmp_path / "volume")[0]
