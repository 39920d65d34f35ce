"""Settings that must agree pass through the database; a host's own flags stay with it."""

import os
import shutil
from unittest import mock

import pytest

from objstore_core.base.config import apply_flags, config, override
from objstore_core.base.errors import StoreError
from objstore_core.base.settings.flags import read_flags
from objstore_site.home import membership, remembered
from objstore_site.home.membership import Membership
from objstore_site.hosts import shared_settings
from tests.support.repository import REPOSITORY

pytestmark = pytest.mark.django_db


@pytest.fixture
def start(tmp_path):
    """Does what the runner does, and returns the configuration that its processes get."""

    def started(name, *arguments, **variables):
        home = tmp_path / name
        (home / "keys").mkdir(parents=True, exist_ok=True)
        membership.write(home, Membership(address="127.0.0.1", zone=name, node=name))
        variables["OBJSTORE_HOME"] = str(home)
        with override(), mock.patch.dict(os.environ, variables, clear=True):
            flags, _ = read_flags(list(arguments))
            apply_flags(flags)
            given = remembered.as_given(flags)
            membership.apply()
            remembered.write(home, given)
            shared_settings.synchronize(config(), actor="test")
            remembered.follow_cluster(given)
            return config()

    return started


def problems(host):
    return [finding.problem for finding in shared_settings.check(host)]


def test_a_host_remembers_its_own_flags_but_no_variable_or_secret(start):
    secret = "--set=cluster.admin_password=secret"
    start("a", "--s3-host", "0.0.0.0", secret, OBJSTORE_S3_PORT="9555")
    again = start("a")
    assert (again.s3.host, again.s3.port, again.cluster.admin_password) == ("0.0.0.0", 9000, "")
    assert start("a", OBJSTORE_S3_HOST="::").s3.host == "::"
    assert start("b").s3.host == "127.0.0.1"
    shared_settings.change(again, [], ["S3.Host"], actor="test")
    assert start("a").s3.host == "127.0.0.1"


def test_other_hosts_take_on_a_setting_until_it_is_withdrawn(start):
    start("a", "--s3-region", "eu-north-1", OBJSTORE_ENCRYPTION_ALWAYS="true")
    other = start("b")
    assert (other.s3.region, other.encryption.always) == ("eu-north-1", True)

    first = start("a")

    assert (first.s3.region, first.encryption.always) == ("eu-north-1", False)
    assert "encryption.always changed" in problems(other)[0]
    assert not start("b").encryption.always
    assert problems(other) == []


def test_a_host_that_disagrees_keeps_its_value_and_is_warned(start):
    shared_settings.change(start("a"), ["OBJSTORE_JOBS_TRASH_S = 2h"], [], actor="test")
    assert problems(start("b", OBJSTORE_JOBS_TRASH_S="7200")) == []
    other = start("b", OBJSTORE_JOBS_TRASH_S="60")
    assert (other.jobs.trash_s, start("a").jobs.trash_s) == (60, 7200)
    assert "the cluster has 2h" in problems(other)[0]


@pytest.mark.parametrize(
    "bad",
    [
        "s3.regoin=x",
        "s3.port=many",
        "s3.region",
        "redis.url=redis://x",
        "tls.cert_file=/missing.pem",
        "s3.region=a\nb",
    ],
)
def test_bad_input_changes_nothing(start, bad):
    host = start("a")
    with pytest.raises(StoreError):
        shared_settings.change(host, ["s3.host=0.0.0.0", "limits.buckets=5", bad], [], actor="test")
    assert shared_settings.listing(host) == []


def test_the_golden_file_is_read(tmp_path):
    (tmp_path / "keys").mkdir()
    shutil.copy(REPOSITORY / "tests/golden/settings-1.json", tmp_path / "keys" / "settings.json")
    found = remembered.read(tmp_path)
    assert (found.own, found.shared["encryption.always"]) == ({"s3.host": "0.0.0.0"}, "true")
