"""Bucket policies in every cell stay bound to the principals that they named when saved."""

import json
import secrets

import pytest

from tests.objstore_features.namespace.cells.test_directory import service
from tests.support.cells import add_standby, cut, error_code, wait_until_connected

pytestmark = pytest.mark.cluster


def put_policy(cell, bucket, *statements):
    common = {"Action": "s3:ListBucket", "Resource": f"arn:aws:s3:::{bucket}"}
    listed = [common | {"Effect": effect, "Principal": {"AWS": arn}} for effect, arn in statements]
    cell.s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": listed}))


def named_in(cell, bucket):
    """As the cell has stored them, also for a copy."""
    query = """SELECT d.body FROM bucket_document d JOIN bucket b ON b.id = d.bucket_id
               WHERE b.name = %s AND d.kind = 'policy'"""
    ((body,),) = cell.sql(query, bucket)
    return [one["Principal"]["AWS"].rpartition("/")[2] for one in json.loads(body)["Statement"]]


def new_user(iam):
    name = f"u{secrets.token_hex(4)}"
    return name, iam.create_user(UserName=name)["User"]["Arn"]


def client_of(cell, iam, name):
    key = iam.create_access_key(UserName=name)["AccessKey"]
    return cell.client(key["AccessKeyId"], key["SecretAccessKey"])


def test_a_new_user_does_not_inherit_the_grants_of_a_deleted_one(east, west):
    iam, bucket = service("iam", east), west.bucket()
    name, arn = new_user(iam)
    put_policy(west, bucket, ("Allow", arn))
    iam.delete_user(UserName=name)
    iam.create_user(UserName=name)
    assert error_code(client_of(west, iam, name).list_objects_v2, Bucket=bucket) == "AccessDenied"


def test_a_deny_follows_a_renamed_user_in_the_home_and_the_standby(east, west):
    iam, bucket = service("iam", east), west.bucket(versioned=True)
    name, arn = new_user(iam)
    everything = {"Statement": [{"Effect": "Allow", "Action": "s3:*", "Resource": "*"}]}
    iam.put_user_policy(UserName=name, PolicyName="all", PolicyDocument=json.dumps(everything))
    s3 = client_of(west, iam, name)
    put_policy(west, bucket, ("Deny", arn))
    add_standby(bucket, west, east)
    iam.update_user(UserName=name, NewUserName=f"{name}-2")
    assert error_code(s3.list_objects_v2, Bucket=bucket) == "AccessDenied"
    assert named_in(west, bucket) == named_in(east, bucket) == [f"{name}-2"]


@pytest.mark.extended
def test_a_cell_that_was_cut_off_follows_users_who_exchanged_their_names(east, west):
    iam, bucket = service("iam", east), west.bucket()
    (first, first_arn), (second, second_arn), (third, third_arn) = (new_user(iam) for _ in range(3))
    put_policy(west, bucket, ("Allow", first_arn), ("Deny", second_arn), ("Allow", third_arn))
    with cut(east, west):
        iam.delete_user(UserName=third)
        for old, new in ((first, third), (second, first), (third, second)):
            iam.update_user(UserName=old, NewUserName=new)
    wait_until_connected(east, west)
    assert named_in(west, bucket) == [second, first, f"{third}:deleted"]
