"""Three cells fail over by themselves, never with two homes, and shut a removed cell out."""

import pytest

from tests.support.cell_campaign import Campaign, three_cells, writable_at
from tests.support.cells import error_code, isolated, protected, put, read, wait_for_standby

pytestmark = [pytest.mark.cluster, pytest.mark.extended, pytest.mark.timeout(1200)]


def test_the_others_take_over_from_a_killed_cell():
    with three_cells() as cells:
        assert Campaign(cells, seed=1).run(["kill"])["put"]


def test_automatic_failover_from_its_start_to_the_removal_of_a_cell():
    with three_cells() as cells:
        assert Campaign(cells, seed=1).run(["kill", "move"])["put"]
        losing_the_lease_service_stops_nothing(*cells)
        only_a_complete_standby_takes_over(*cells)
        a_removed_cell_is_shut_out(*cells)


def leased(home, standby):
    bucket = protected(home, standby)
    query = "SELECT FROM namespace_mirror WHERE bucket_name = %s AND leased <> ''"
    home.wait(lambda: home.sql(query, bucket), "the lease")
    return bucket


def losing_the_lease_service_stops_nothing(east, west, north):
    bucket = leased(west, east)
    links = [link for cell in (east, west, north) for link in cell.links[1:]]
    for link in links:
        link.is_cut = True
    now = west.sql("SELECT now()")[0][0]
    renewed = (
        "SELECT FROM namespace_lease WHERE peer = 'east' AND valid_until > %s + interval '25 s'"
    )
    west.wait(lambda: west.sql(renewed, now), "longer than a lease lasts")
    assert "Nothing fails over by itself" in west.problems()
    assert put(west, bucket, "k")
    west.rest("POST", "access-keys", json={})
    assert west.placement(bucket)["cell"] == "west"
    for link in links:
        link.is_cut = False
    for cell in (east, west, north):
        cell.wait(lambda cell=cell: "lease service" not in cell.problems(), "the lease service")
    # After a long gap, a cell takes over only from one that it has since seen renewing its lease.
    seen = "SELECT FROM namespace_state WHERE lease_report #> '{sightings,cells}' ? 'west'"
    east.wait(lambda: east.sql(seen), "a renewal")


def only_a_complete_standby_takes_over(east, west, north):
    whole, lacking, alone = leased(west, east), leased(west, east), west.bucket()
    west.rest("POST", "kms-keys", json={"name": "only-west"})
    default = {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": "only-west"}
    rules = {"Rules": [{"ApplyServerSideEncryptionByDefault": default}]}
    west.s3.put_bucket_encryption(Bucket=lacking, ServerSideEncryptionConfiguration=rules)
    west.wait(lambda: "only-west" in west.problems(), "the missing key")
    with isolated(west, (east, north)):
        put(west, whole, "unsent")
        east.wait(lambda: east.role(whole) == "", "the failover")
        assert error_code(west.s3.put_object, Bucket=whole, Key="k") == "ServiceUnavailable"
        assert error_code(west.s3.delete_bucket_policy, Bucket=whole) == "ServiceUnavailable"
        assert put(west, alone, "k") is None
        assert put(north, whole, "k")
        east.wait(lambda: f"did not take over: {lacking}" in east.problems(), "the notice")
        assert "failed over from west" in east.problems()
    wait_for_standby(whole, east, west)
    assert read(north.patient, whole, "unsent") == b"data"
    west.wait(lambda: writable_at(west, [lacking]), "the end of the fence")


def a_removed_cell_is_shut_out(east, west, north):
    removal = ("namespace", "remove", "north", "--forget-buckets")
    assert "--auto-failover off" in east.store.command(*removal).stderr
    east.rest("PATCH", "namespace/auto-failover", json={"is_on": False})
    if east.get("namespace")["directory"] == "north":
        east.rest("POST", "namespace/promote")
    east.wait(lambda: not east.store.command(*removal).returncode, "the removal")
    bucket = west.bucket()
    assert put(east, bucket, "k") is None
    probe = (
        "from objstore_features.namespace.directory.cells import probe_cell as p; print(p('east'))"
    )
    assert "certificate" in north.store.manage("shell", "-c", probe).lower()
    refused = east.rest("PATCH", "namespace/auto-failover", 400, json={"is_on": True})
    assert "needs three sites" in refused.text
