"""One set of identities and bucket names, whichever cell a client reaches."""

import json
import secrets
from concurrent.futures import ThreadPoolExecutor

import boto3
import psycopg
import pytest
import requests

from tests.support.cells import cut, error_code, headers_of, wait_until_connected

pytestmark = pytest.mark.cluster

BEHIND = "X-Objstore-Cells-Behind"


def service(name, cell, **keys):
    access = cell.store.access
    keys = keys or {
        "aws_access_key_id": access.access_key,
        "aws_secret_access_key": access.secret_key,
    }
    return boto3.client(name, endpoint_url=cell.endpoint, region_name="us-east-1", **keys)


def new_key(cell):
    made = cell.rest("POST", "access-keys", json={}).json()
    return made["access_key"], made["secret_key"]


def test_a_key_made_at_any_cell_works_at_once_at_every_cell_until_it_is_revoked(east, west):
    for maker, revoker in ((east, west), (west, east)):
        key = new_key(maker)
        clients = [cell.client(*key) for cell in (east, west)]
        assert [error_code(s3.list_buckets) for s3 in clients] == [None, None]
        response = revoker.rest("PATCH", f"access-keys/{key[0]}", json={"enabled": False})
        assert BEHIND not in response.headers
        assert [error_code(s3.list_buckets) for s3 in clients] == ["InvalidAccessKeyId"] * 2


def test_each_cell_seals_secrets_under_its_own_master_key(east, west):
    keys = [(cell.store.home / "keys/master.key").read_text() for cell in (east, west)]
    query = "SELECT secret FROM access_key WHERE id = %s"
    sealed = [cell.sql(query, east.store.access.access_key) for cell in (east, west)]
    assert keys[0] != keys[1]
    assert sealed[0] != sealed[1] != []


def test_iam_changes_and_sessions_made_through_another_cell_count_everywhere(east, west):
    iam, name, bucket = service("iam", west), f"app{secrets.token_hex(4)}", east.bucket()
    iam.create_user(UserName=name)
    key = iam.create_access_key(UserName=name)["AccessKey"]
    document = {"Statement": [{"Effect": "Allow", "Action": "s3:*", "Resource": "*"}]}
    arn = iam.create_policy(PolicyName=name, PolicyDocument=json.dumps(document))["Policy"]["Arn"]
    iam.attach_user_policy(UserName=name, PolicyArn=arn)
    own = {"aws_access_key_id": key["AccessKeyId"], "aws_secret_access_key": key["SecretAccessKey"]}
    issued = service("sts", west, **own).get_session_token()["Credentials"]
    session = {
        "aws_access_key_id": issued["AccessKeyId"],
        "aws_secret_access_key": issued["SecretAccessKey"],
        "aws_session_token": issued["SessionToken"],
    }
    clients = [service("s3", cell, **session) for cell in (east, west)]
    assert [error_code(s3.list_buckets) for s3 in clients] == [None, None]
    document["Statement"][0]["Effect"] = "Deny"
    iam.create_policy_version(PolicyArn=arn, PolicyDocument=json.dumps(document), SetAsDefault=True)
    assert [error_code(s3.list_buckets) for s3 in clients] == ["AccessDenied"] * 2
    assert error_code(clients[1].list_objects_v2, Bucket=bucket) == "AccessDenied"


def test_a_command_at_another_cell_changes_the_directory(east, west):
    name = f"t{secrets.token_hex(4)}"
    made = west.store.manage_json("tenant", "create", name)
    s3 = west.client(made["access_key"], made["secret_key"])
    s3.create_bucket(Bucket=name)
    assert east.get(f"tenants/{name}")["account_id"] == made["account_id"]
    assert "buckets first" in east.rest("DELETE", f"tenants/{name}", 409).text
    s3.delete_bucket(Bucket=name)
    east.rest("DELETE", f"tenants/{name}")
    west.rest("GET", f"tenants/{name}", 404)


def test_the_database_of_another_cell_refuses_to_change_its_copy(west):
    with pytest.raises(psycopg.errors.ObjectNotInPrerequisiteState, match="cell east"):
        west.sql("UPDATE tenant SET suspended = true")


def test_the_location_constraint_picks_the_home_and_every_cell_lists_all_buckets(east, west):
    name = east.bucket(CreateBucketConfiguration={"LocationConstraint": west.region})
    assert (east.has_copy(name), west.has_copy(name)) == (False, True)
    for cell in (east, west):
        listed = cell.s3.list_buckets(Prefix=name)["Buckets"]
        assert [(one["Name"], one["BucketRegion"]) for one in listed] == [(name, west.region)]
        assert cell.s3.get_bucket_location(Bucket=name)["LocationConstraint"] == west.region
        assert [one["name"] for one in cell.get(f"buckets?prefix={name}")["results"]] == [name]
    nowhere = {"Bucket": "nowhere", "CreateBucketConfiguration": {"LocationConstraint": "mars-1"}}
    assert error_code(east.s3.create_bucket, **nowhere) == "InvalidLocationConstraint"
    east.s3.delete_bucket(Bucket=name)
    east.s3.create_bucket(Bucket=name)
    assert (east.has_copy(name), west.has_copy(name)) == (True, False)


def test_of_two_tenants_that_race_for_a_name_in_two_cells_one_wins(east, west):
    other = east.rest("POST", "tenants", json={"name": f"r{secrets.token_hex(4)}"}).json()
    clients = (east.s3, west.client(other["access_key"], other["secret_key"]))
    with ThreadPoolExecutor(2) as threads:
        for _ in range(5):
            name = f"race-{secrets.token_hex(5)}"
            codes = list(
                threads.map(
                    lambda s3, name=name: error_code(s3.create_bucket, Bucket=name), clients
                )
            )
            assert codes.count(None) == 1, codes
            assert [east.has_copy(name), west.has_copy(name)] == [code is None for code in codes]


def test_a_cell_that_is_cut_off_serves_its_buckets_and_is_named_by_a_revocation(east, west):
    key, bucket = new_key(east), west.bucket()
    s3 = west.client(*key)
    with cut(east, west):
        assert east.rest("DELETE", f"access-keys/{key[0]}").headers[BEHIND] == "west"
        s3.put_object(Bucket=bucket, Key="k", Body=b"still served")
        assert "cell east is unreachable" in west.rest("POST", "access-keys", 503, json={}).text
        assert error_code(west.s3.create_bucket, Bucket="while-cut") == "CellUnavailable"
        assert not west.has_copy("while-cut")
        assert error_code(east.s3.get_object, Bucket=bucket, Key="k") == "CellUnavailable"
    west.wait(lambda: error_code(s3.list_buckets) == "InvalidAccessKeyId", "the revocation")
    wait_until_connected(east, west)
    assert headers_of(east.s3.get_object(Bucket=bucket, Key="k"))["x-objstore-served-by"] == "west"


@pytest.mark.extended
def test_a_former_directory_steps_down_and_hands_in_its_last_changes(east, west):
    contested = f"contested-{secrets.token_hex(4)}"
    deleted, disabled = new_key(east), new_key(east)
    with cut(east, west):
        unsent = new_key(east)
        east.rest("DELETE", f"access-keys/{deleted[0]}")
        east.rest("PATCH", f"access-keys/{disabled[0]}", json={"enabled": False})
        east.s3.create_bucket(Bucket=contested)
        east.s3.put_object(Bucket=contested, Key="k", Body=b"east")
        only_east = east.bucket()
        outcome = west.rest("POST", "namespace/promote").json()
        assert (outcome["is_handed_over"], outcome["cells_behind"]) == (False, ["east"])
        kept = new_key(west)
        west.s3.create_bucket(Bucket=contested)
    east.wait(lambda: error_code(east.client(*kept).list_buckets) is None, "the new directory")
    for cell in (east, west):
        codes = [error_code(cell.client(*key).list_buckets) for key in (unsent, deleted, disabled)]
        assert codes == [None, "InvalidAccessKeyId", "InvalidAccessKeyId"]
    wait_until_connected(east, west)
    east.wait(lambda: contested in str(east.get("namespace")["problems"]), "the conflict")
    west.wait(lambda: west.reaches(only_east), "the bucket that only the former directory knew")
    assert east.patient.list_objects_v2(Bucket=contested)["KeyCount"] == 0
    east.store.manage("namespace", "resolve", contested, "--rename", f"{contested}-2")
    assert west.s3.get_object(Bucket=f"{contested}-2", Key="k")["Body"].read() == b"east"

    assert east.rest("POST", "namespace/promote").json()["is_handed_over"]
    west.wait(lambda: west.get("namespace")["directory"] == "east", "the way back")
    wait_until_connected(east, west)


def test_the_cell_port_serves_nobody_without_the_key(east):
    url = f"https://127.0.0.1:{east.store.cell_port}"
    with pytest.warns(Warning, match="Unverified"):
        refused = requests.post(
            f"{url}/v1/read_identities",
            data="{}",
            headers={"x-objstore-arguments": "2"},
            verify=False,
        )
    assert (refused.status_code, refused.content) == (403, b"")
    body = json.dumps({"code": "guess", "cell": {"name": "north"}})
    with pytest.warns(Warning, match="Unverified"):
        refused = requests.post(
            f"{url}/v1/admit_cell",
            data=body,
            headers={"x-objstore-arguments": str(len(body))},
            verify=False,
        )
    assert refused.json()["code"] == "AccessDenied"
