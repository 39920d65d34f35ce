"""A store that release afb25c72 wrote, with one drive and compression, opens whole and rebuilds.

`tests/golden/write_store_afb25c72.py` makes the archive.
"""

import hashlib
import json
import random
import shutil

import pytest

from tests.cluster.test_upgrade_4fc61f5 import SETTINGS, check_contents
from tests.cluster.test_upgrade_64b3c7ce import check_features, enable_features
from tests.support.accounts import patient_client
from tests.support.golden import restore_database, unpacked

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.timeout(900),
    pytest.mark.parametrize("source", ["database", "drives"]),
]


def test_it_opens_with_its_compressed_and_encrypted_objects(source):
    with unpacked("afb25c72", SETTINGS) as store:
        expected = start(store, source)
        s3 = patient_client(store)

        assert store.sql("SELECT count(*) FROM node") == [(1,)]
        assert store.sql("SELECT enabled FROM compression") == [(True,)]
        assert store.sql("SELECT FROM segment WHERE stored_size IS NOT NULL")
        for stored in expected["objects"]:
            address = stored["address"]
            if address["Key"] not in ("archived", "offsite", "restored"):  # in remote tiers
                body = s3.get_object(**address)["Body"].read()
                assert hashlib.sha256(body).hexdigest() == stored["sha256"], address
                tail = s3.get_object(**address, Range="bytes=-70000")["Body"].read()
                assert tail == body[-70_000:], address
        noise = random.Random(0).randbytes(70_000) * 10
        s3.put_object(Bucket="compressed", Key="new", Body=noise)
        for key in ("noise", "new"):
            assert s3.get_object(Bucket="compressed", Key=key)["Body"].read() == noise


@pytest.mark.extended
def test_every_feature_works_and_unfinished_work_goes_on(source):
    with unpacked("afb25c72", SETTINGS) as store:
        enable_features(store)
        start(store, source)

        check_contents(store, source)
        check_features(store)


def start(store, source):
    """From "drives", the start must also recover the keys, with the root password alone."""
    expected = json.loads((store.home / "expected.json").read_text())
    for name, value in expected["root_key"].items():
        store.configure(name, value)
    if source == "database":
        restore_database(store.home)
    else:
        shutil.rmtree(store.home / "keys")
        (store.home / "credentials.json").unlink()
    store.start()
    return expected
