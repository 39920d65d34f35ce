"""A file that the hosts of a cluster apply when they start."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from django.db import connection

from objstore_core.tenants.models import Audit
from objstore_site.declarations.source import InvalidFile
from objstore_site.declarations.startup import apply_at_start

OLD, NEW = "{tags: {file: old}}", "{tags: {file: new}}"


@pytest.fixture
def name(api):
    return api.tenant.name


@pytest.fixture
def start(name, tmp_path):
    def warnings(host, settings):
        (home := tmp_path / host).mkdir(exist_ok=True)
        (home / name).write_text(f"tenants:\n {name}:\n  buckets:\n   {name}: {settings}")
        try:
            return "\n".join(apply_at_start(home / name, home))
        finally:
            connection.close()

    return warnings


def version(api):
    return api.get(f"buckets/{api.tenant.name}/tags", expect=200).json()["tags"]["file"]


def test_hosts_that_start_together_apply_it_once(api, name, start):
    with ThreadPoolExecutor(3) as hosts:
        assert list(hosts.map(start, "abc", [OLD] * 3)) == [""] * 3
    actions = Audit.objects.filter(subject=name).values_list("action", flat=True)
    assert sorted(actions) == ["bucket.create", "bucket.document.put", "declarations.apply"]


def test_a_start_restores_what_was_changed_since(api, name, start):
    start("a", OLD)
    api.delete(f"buckets/{name}", expect=204)
    assert f"now follow it: bucket {name}," in start("a", OLD)
    assert version(api) == "old"


def test_an_outdated_host_undoes_nothing_but_a_rollback_works(api, start):
    assert start("a", OLD) == start("b", OLD) == start("a", NEW) == ""
    for host in "bbc":
        assert "newer version" in start(host, OLD)
    assert version(api) == "new"
    assert start("a", OLD) == ""
    assert version(api) == "old"


def test_only_a_file_that_never_worked_stops_the_start(api, name, start):
    start("a", "{versioning: true, object_lock: false}")
    api.put(f"buckets/{name}/object-lock", {"enabled": True}, expect=200)
    assert "does not fit" in start("a", "{versioning: true, object_lock: false}")
    with pytest.raises(InvalidFile, match="cannot be turned off"):
        start("a", "{object_lock: false}")


def test_a_start_names_a_setting_that_was_taken_out_of_the_file(name, start):
    start("a", OLD)
    assert f"keeps bucket {name}: tags" in start("a", "{}")
    assert start("a", "{}") == ""
