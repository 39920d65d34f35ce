"""A bucket with a conflict serves no client and expires nothing until it is reopened."""

from pathlib import Path

import pytest
from botocore.exceptions import ClientError
from django.core.management import CommandError, call_command

from buckets import control
from objects.services.lifecycle.delete_at import START, expire_page
from objstore_api.dashboard import attention
from objstore_core.django_helpers import statements

MARK = (Path(__file__).parents[1] / "golden" / "conflict-1.json").read_text()


@pytest.fixture
def closed(s3, bucket):
    s3.put_object(Bucket=bucket, Key="key", Body=b"1")
    control.put_document(control.get(bucket).id, "conflict", MARK)
    return bucket


def test_requests_get_503_until_the_named_command_runs(api, operator, s3, closed, versioned):
    for call, arguments in (
        (s3.get_object, {"Key": "key"}),
        (s3.put_object, {"Key": "key"}),
        (s3.list_objects_v2, {}),
        (s3.delete_objects, {"Delete": {"Objects": [{"Key": "key"}]}}),
        (s3.delete_bucket_policy, {}),
    ):
        with pytest.raises(ClientError, match="BucketInConflict"):
            call(Bucket=closed, **arguments)
    api.get(f"buckets/{closed}/objects/key", expect=503)
    api.get("buckets", expect=200)
    operator.get(
        f"buckets/{closed}/versioning", headers={"X-Objstore-Tenant": api.tenant.name}, expect=200
    )
    s3.put_object(Bucket=versioned, Key="key")
    assert any(f"reconcile --reopen {closed}" in one.text for one in attention.health().findings)

    call_command("reconcile", "--reopen", closed)

    assert s3.get_object(Bucket=closed, Key="key")["Body"].read() == b"1"
    with pytest.raises(CommandError, match="No bucket named"):
        call_command("reconcile", "--reopen", closed)


def test_nothing_expires_meanwhile(closed):
    due = '{"x-delete-at": "1000000000"}'
    bucket_id = control.get(closed).id
    statements.changed("UPDATE version SET headers = %s WHERE bucket_id = %s", due, bucket_id)
    assert expire_page(START)[0] == 0

    call_command("reconcile", "--reopen", closed)

    assert expire_page(START)[0] == 1
