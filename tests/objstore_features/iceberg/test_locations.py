"""Who owns a location, and the credentials that reach it."""

from uuid import uuid4

import pytest
from pyiceberg.exceptions import ForbiddenError, NoSuchTableError

from objstore_features.iceberg import staging, vending
from objstore_features.iceberg.state import State
from tests.support.iceberg import SCHEMA, connect, rows
from tests.support.iceberg_updates import TABLES, action, append, creation, key_of, schema
from tests.support.in_process.aws import Aws, allow, error_of


@pytest.fixture
def create(rest, bucket):
    def send(name, folder=None, *, stage=False, expect=200, **more):
        request = {"name": name, "schema": schema(), "stage-create": stage, **more}
        return rest(
            "POST", TABLES, request | {"location": folder and f"s3://{bucket}/{folder}"}, expect
        )

    return send


@pytest.fixture
def refresh(rest, site):
    """Follows an announced endpoint, and returns an S3 client with its only credential."""

    def send(loaded):
        [credential] = rest("GET", endpoint_of(loaded))["storage-credentials"]
        names = {
            "AccessKeyId": "s3.access-key-id",
            "SecretAccessKey": "s3.secret-access-key",
            "SessionToken": "s3.session-token",
        }
        return Aws(site, {name: credential["config"][key] for name, key in names.items()}).s3

    return send


def endpoint_of(loaded):
    return loaded["config"]["client.refresh-credentials-endpoint"].split("/", 2)[2]


def count(s3, bucket, prefix):
    return s3.list_objects_v2(Bucket=bucket, Prefix=prefix)["KeyCount"]


def test_a_namespaces_default_location_is_inside_its_parents(rest, bucket):
    rest(
        "POST", "namespaces", {"namespace": ["a"], "properties": {"location": f"s3://{bucket}/x/"}}
    )

    made = rest("POST", "namespaces", {"namespace": ["a", "b", "c"]})

    assert made["properties"] == {"location": f"s3://{bucket}/x/b/c"}
    assert rest("GET", "namespaces/sales")["properties"] == {"location": f"s3://{bucket}/sales"}


def test_no_name_makes_earlier_files_the_tables(create, rest, s3, bucket):
    for name, stage in (("created", False), ("staged", True)):
        folder = f"sales/{name}/{'1' * 20}"
        create(name, folder, stage=True)  # abandoned while the folder was empty
        s3.put_object(Bucket=bucket, Key=f"{folder}/ledger.csv")
        made = create(name, folder, stage=stage)
        if stage:
            rest("POST", f"{TABLES}/{name}", creation(made["metadata"]))

        rest("DELETE", f"{TABLES}/{name}", expect=400, purgeRequested="true")
        assert count(s3, bucket, f"{folder}/ledger") == 1


@pytest.mark.parametrize(
    ("earlier", "written", "status"),
    [
        ([], [], 204),
        ([], ["data/1"], 400),
        ([], ["metadata/other.avro"], 400),
        ([], ["data/1", "data/2"], 400),
        ([], ["x"], 400),
        (["data/1"], [], 400),
    ],
)
def test_a_replacement_owns_its_new_location_if_it_accounts_for_the_files(
    create, rest, s3, bucket, earlier, written, status
):
    for key in earlier:
        s3.put_object(Bucket=bucket, Key=f"new/{key}")
    create("t")
    for key in (*written, "metadata/1.avro"):
        s3.put_object(Bucket=bucket, Key=f"new/{key}")
    at, summary = f"s3://{bucket}/new", {"operation": "append", "added-data-files": "1"}
    updates = [action("set-location", location=at), *append(1, at, summary=summary)]
    rest("POST", f"{TABLES}/t", {"updates": updates})

    rest("DELETE", f"{TABLES}/t", expect=status, purgeRequested="true")

    assert (count(s3, bucket, "new/") == 0) == (status == 204)


@pytest.mark.parametrize("is_damaged", [False, True])
def test_a_replacement_owns_the_files_that_its_manifests_name(
    catalog, create, rest, s3, bucket, is_damaged
):
    create("t")
    at = f"s3://{bucket}/new"
    writer = catalog.create_table("sales.writer", SCHEMA, at)
    first = writer.metadata_location
    writer.append(rows(1))
    catalog.drop_table("sales.writer")
    for location in (first, writer.metadata_location):
        s3.delete_object(Bucket=bucket, Key=key_of(location))
    listed = writer.current_snapshot().manifest_list
    if is_damaged:
        s3.put_object(Bucket=bucket, Key=key_of(listed), Body=b"Obj\x01damaged")
    updates = [action("set-location", location=at), *append(1, manifest_list=listed)]
    rest("POST", f"{TABLES}/t", {"updates": updates})

    rest("DELETE", f"{TABLES}/t", expect=400 if is_damaged else 204, purgeRequested="true")

    assert count(s3, bucket, "new/") == (4 if is_damaged else 0)


def test_rights_to_tables_are_enough_for_trinos_empty_locations(catalog, endpoint, api, s3, bucket):
    user = connect(endpoint, bucket, api.new_user(allow("s3tables:*")).key)
    home = user.load_namespace_properties("sales")["location"]
    with user.create_table_transaction("sales.t", SCHEMA, f"{home}/t-{uuid4().hex}") as staged:
        staged.append(rows(1))
    user.purge_table("sales.t")
    assert count(s3, bucket, "sales/") == 0

    for folder in (f"t-{uuid4().hex}", f"t/{'1' * 20}"):
        s3.put_object(Bucket=bucket, Key=f"sales/{folder}/private.csv")
        with pytest.raises(ForbiddenError):
            user.create_table("sales.t", SCHEMA, f"{home}/{folder}")
    catalog.create_table_transaction("sales.t", SCHEMA, f"{home}/{folder}")
    with pytest.raises(ForbiddenError):
        user.load_credentials("sales.t", home)
    with pytest.raises(NoSuchTableError):
        user.load_credentials("sales.none", home)


def test_a_staged_table_holds_its_location_for_an_hour(create, rest, monkeypatch):
    staged = create("first", "shared", stage=True)
    create("second", "shared/below", expect=400)

    monkeypatch.setattr(staging, "LIFETIME_S", -1)
    create("second", "shared/below")

    rest("GET", endpoint_of(staged), expect=404)
    rest("POST", f"{TABLES}/first", creation(staged["metadata"]), 400)


def test_credentials_follow_a_table_that_is_staged_renamed_and_moved(create, refresh, rest, bucket):
    staged = create("t", "sales/t", stage=True)
    refresh(staged).put_object(Bucket=bucket, Key="sales/t/data/1")
    rest("POST", f"{TABLES}/t", creation(staged["metadata"]))
    source, destination = ({"namespace": ["sales"], "name": name} for name in "tu")
    rest("POST", "tables/rename", {"source": source, "destination": destination}, 204)
    rest("POST", f"{TABLES}/u", {"updates": [action("set-location", location=f"s3://{bucket}/m")]})
    successor = key_of(create("t")["metadata-location"])

    s3 = refresh(staged)

    s3.copy_object(Bucket=bucket, Key="m/data/1", CopySource=f"{bucket}/sales/t/data/1")
    assert error_of(s3.get_object, Bucket=bucket, Key=successor) == "AccessDenied"
    rest("DELETE", f"{TABLES}/u", expect=204)
    rest("GET", endpoint_of(staged), expect=404)


def test_a_table_moves_any_number_of_times(create, refresh, rest, s3, bucket, monkeypatch):
    monkeypatch.setattr(vending, "MAX_SCOPE_BYTES", 700)
    folders = [f"moved/{number}{'x' * 300}" for number in range(7)]
    create("t", folders[0], properties={"write.metadata.previous-versions-max": "1"})
    s3.put_object(Bucket=bucket, Key=f"{folders[0]}/data/1")
    for folder in folders[1:]:
        move = action("set-location", location=f"s3://{bucket}/{folder}")
        rest("POST", f"{TABLES}/t", {"updates": [move]})

    credentials = rest("GET", f"{TABLES}/t")["storage-credentials"]

    assert [key_of(one["prefix"]) for one in credentials] == [folders[n] for n in (6, 5, 0)]
    assert count(refresh(credentials[2]), bucket, f"{folders[0]}/data/") == 1
    rest("DELETE", f"{TABLES}/t", expect=204, purgeRequested="true")
    assert count(s3, bucket, folders[0]) == 0


def test_no_files_are_given_up_while_a_conflict_copy_shares_them(
    catalog, orders, rest, monkeypatch
):
    def diverge(state, writer, now_ms, removed, added, real=State.changed):
        return real(state, writer, now_ms, [], added)

    first = orders.current_snapshot().snapshot_id
    expiry = {
        "requirements": [],
        "updates": [{"action": "remove-snapshots", "snapshot-ids": [first]}],
    }
    with monkeypatch.context() as patch:
        patch.setattr(State, "changed", diverge)
        orders.append(rows(2))
    orders.append(rows(3))
    _, copy = catalog.list_tables("sales")

    assert "conflict copy" in rest("POST", f"{TABLES}/orders", expiry, 400)["error"]["message"]
    for table in (orders, catalog.load_table(copy)):
        assert table.properties["gc.enabled"] == "false"

    catalog.drop_table(copy)
    metadata = rest("POST", f"{TABLES}/orders", expiry)["metadata"]
    assert len(metadata["snapshots"]) == 2
    assert "gc.enabled" not in metadata["properties"]
