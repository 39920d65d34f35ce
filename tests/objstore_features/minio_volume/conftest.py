"""The committed volume, which `python -m tests.support.minio_history` writes."""

import tarfile

import pytest

from tests.support.repository import REPOSITORY


@pytest.fixture(scope="session")
def golden(tmp_path_factory):
    root = tmp_path_factory.mktemp("minio-volume")
    archive = REPOSITORY / "tests/golden/minio-volume.tar.xz"
    with tarfile.open(archive) as files:
        files.extractall(root)
    return root
