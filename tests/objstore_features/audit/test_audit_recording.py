"""What is recorded before a request is answered, and what happens when that is impossible."""

import asyncio
import io
import json
import tarfile
from contextlib import closing
from dataclasses import replace

import pytest
from django.core.management import CommandError

from buckets.models import Bucket
from objects import blocking
from objects.access.requester import Requester, system
from objects.models import Version
from objects.services.versions import delete
from objects.values.client import ClientInfo
from objstore_api.s3.gateway import Gateway
from objstore_core.base.config import config
from objstore_core.base.io import bridge
from objstore_core.base.request_context import RequestContext, acting_as
from objstore_core.base.signing.sigv4_client import Signer
from objstore_core.django_helpers import statements
from objstore_features.events.listening.listener import Selection, listen
from tests.support.audit import deliver, enable, new_vault, waiting
from tests.support.commands import run, run_json
from tests.support.in_process import graphql
from tests.support.in_process.boto import boto_client
from tests.support.in_process.logins import logged_in
from tests.support.raw_asgi import RawClient, in_header, plain


def test_changes_are_recorded_with_who_made_them(api, s3, versioned, bucket):
    enable(api, versioned)
    named = {"Bucket": versioned, "Key": "a"}
    version = s3.put_object(**named, Body=b"1")["VersionId"]
    s3.put_object(Bucket=bucket, Key="not audited")
    s3.get_object(**named)
    s3.put_object_tagging(**named, Tagging={"TagSet": [{"Key": "k", "Value": "v"}]})
    s3.delete_object(**named)
    s3.delete_object(**named, VersionId=version)
    upload = named | {"UploadId": s3.create_multipart_upload(**named)["UploadId"]}
    part = {"PartNumber": 1, "ETag": s3.upload_part(**upload, PartNumber=1, Body=b"1")["ETag"]}
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part]})
    s3.put_bucket_tagging(Bucket=versioned, Tagging={"TagSet": [{"Key": "k", "Value": "v"}]})
    s3.put_bucket_versioning(Bucket=versioned, VersioningConfiguration={"Status": "Suspended"})
    run("audit", "disable", versioned)
    s3.put_object(**named)

    actions = "put amend marker delete upload part complete bucket_document.insert bucket.update"
    assert waiting(versioned, "action", "principal", "origin") == [
        ("audit.insert", "system", "command"),
        *((action, s3._request_signer._credentials.access_key, "s3") for action in actions.split()),
        ("audit.delete", "system", "command"),
    ]


def test_reads_and_denials_are_recorded_once_on_each_api(api, bucket):
    api.s3("PUT", f"/{bucket}/a", b"1")
    enable(api, bucket, "--reads", "--denials")
    denied = api.new_user({"Effect": "Deny", "Action": "s3:*", "Resource": "*"})
    elsewhere = api.new_bucket()
    for user, kind in ((api, "read"), (denied, "denial")):
        user.s3("GET", f"/{bucket}/a")
        user.get(f"buckets/{bucket}/objects/a")
        user.swift("GET", f"/{bucket}/a")
        assert waiting(bucket, "origin", "key", type=kind) == [
            (origin, "a") for origin in ("s3", "rest", "swift")
        ]
        graphql.send(user, graphql.in_bucket(bucket, 'object(key: "a") { size }'))
        logged_in(user).get(f"/ui/buckets/{bucket}/")
        assert {("graphql",), ("console",)} <= set(waiting(bucket, "origin", type=kind))
    api.s3("PUT", f"/{elsewhere}/b", headers={"x-amz-copy-source": f"{bucket}/a"})
    assert waiting(bucket, "type", "action")[-1] == ("read", "CopySource")


def test_refused_credentials_are_recorded(site, api, bucket):
    enable(api, bucket, "--denials")
    for key in (api.key.access_key, "UNKNOWN"):
        assert site.send_s3(in_header(Signer(key, "wrong"), "GET", f"/{bucket}/a")).status == 403
    for token in ("", "Bearer wrong"):
        api.get(f"buckets/{bucket}/objects/a", headers={"Authorization": token}, expect=401)
    api.swift("GET", f"/{bucket}/a", headers={"x-auth-token": "wrong"}, expect=401)
    assert waiting(bucket, "origin", "key", "principal", type="denial") == [
        (origin, "a", "anonymous") for origin in ("s3", "s3", "rest", "rest", "swift")
    ]


def test_denials_within_a_request_are_recorded(api, other, bucket):
    enable(api, bucket, "--denials")
    other.s3("PUT", f"/{other.new_bucket()}/b", headers={"x-amz-copy-source": f"{bucket}/source"})
    user = api.new_user({"Effect": "Allow", "Action": "s3:*", "Resource": "arn:aws:s3:::*/ok*"})
    boto_client(user).delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "listed"}]})
    with tarfile.open(fileobj=(archive := io.BytesIO()), mode="w") as tar:
        tar.addfile(tarfile.TarInfo("packed"))
    unpack = {"x-amz-meta-snowball-auto-extract": "true"}
    unpack["x-amz-meta-minio-snowball-ignore-errors"] = "true"
    assert user.s3("PUT", f"/{bucket}/ok.tar", archive.getvalue(), unpack).status == 200
    expired = f"/{bucket}/expired?AWSAccessKeyId=a&Signature=b&Expires=1"
    assert api.site.send_s3(plain("GET", expired)).status == 403
    keys = [key for (key,) in waiting(bucket, "key", type="denial")]
    assert keys == ["source", "listed", "packed", "expired"]


def test_a_website_records_a_denial_behind_its_error_page(site, api, bucket):
    api.s3("PUT", f"/{bucket}/error", b"no", {"x-amz-acl": "public-read"})
    api.put(f"buckets/{bucket}/website", {"index_document": "i", "error_document": "error"})
    enable(api, bucket, "--reads", "--denials")
    settings = replace(config(), websites=replace(config().websites, hosts=(bucket,)))
    request = plain("GET", "/").with_header(b"host", bucket.encode())
    assert bridge.run(RawClient(Gateway(settings, site.store)).send(request)).body == b"no"
    assert waiting(bucket, "type", "key")[1:] == [("denial", "i"), ("read", "error")]


def test_a_request_that_cannot_be_recorded_fails_and_changes_nothing(api, other, bucket):
    api.s3("PUT", f"/{bucket}/a", b"1")
    enable(api, bucket, "--reads", "--denials")
    statements.changed("ALTER TABLE audit_record ADD CONSTRAINT broken CHECK (false) NOT VALID")
    try:
        assert api.s3("PUT", f"/{bucket}/unrecorded", b"1").status == 500
        for user in (api, other):
            assert user.s3("GET", f"/{bucket}/a").status == 503
            user.get(f"buckets/{bucket}/objects/a", expect=503)
            user.swift("GET", f"/{bucket}/a", owner=api, expect=503)
        other.put(f"buckets/{bucket}/audit", {"event_target": "any"}, expect=503)
    finally:
        statements.changed("ALTER TABLE audit_record DROP CONSTRAINT broken")
    assert not Version.objects.filter(key="unrecorded").exists()


def test_strangers_fill_half_of_the_backlog_and_a_full_one_refuses_changes(site, api, bucket):
    vault = enable(api, bucket, "--denials", "--reads", "--max-backlog=10")
    assert [site.send_s3(plain("GET", f"/{bucket}/a")).status for _ in range(5)] == [403] * 4 + [
        503
    ]
    assert [api.s3("PUT", f"/{bucket}/a", b"1").status for _ in range(6)] == [200] * 5 + [503]
    assert logged_in(api).get(f"/ui/buckets/{bucket}/audit/").status_code == 200
    api.put(f"buckets/{bucket}/audit", {"target_bucket": vault, "max_backlog": 11}, expect=200)
    deliver(bucket)
    assert api.s3("PUT", f"/{bucket}/a", b"1").status == 200


def test_the_trail_outlives_its_bucket(api, bucket):
    enable(api, bucket)
    assert api.s3("DELETE", f"/{bucket}").status == 204
    assert waiting(bucket, "action")[1:] == [("audit.delete",), ("bucket.delete",)]
    deliver(bucket)
    assert run_json("audit", "verify", bucket)["records"] == 4


def test_a_new_destination_is_recorded_at_both(api, bucket):
    enable(api, bucket)
    enable(api, bucket)
    assert sorted(one["waiting"] for one in run_json("audit", "status", bucket)) == [1, 2]


def test_an_unfit_destination_is_refused(api, other, bucket):
    with pytest.raises(CommandError, match="default retention"):
        run("audit", "enable", bucket, api.new_bucket())
    for given in ({}, {"event_target": "missing"}, {"target_bucket": bucket}):
        api.put(f"buckets/{bucket}/audit", given, expect=400)
    api.put(f"buckets/{bucket}/audit", {"target_bucket": new_vault(other)}, expect=403)


def test_the_dashboard_enables_and_verifies(api, bucket):
    browser, page = logged_in(api), f"/ui/buckets/{bucket}/audit/"
    browser.post(page, {"part": "audit", "target_bucket": new_vault(api), "reads": "on"})
    assert b"no delivered records" in browser.get(page, {"verify": 1}).content
    deliver(bucket)
    assert b"The trail is intact" in browser.get(page, {"verify": 1}).content


def test_apply_enables_it_once(api, bucket, tmp_path):
    vault = new_vault(api)
    api.post(f"buckets/{vault}/log-sources", {"source_bucket": bucket}, expect=204)
    entry = {"audit": {"target_bucket": vault, "reads": True}}
    (file := tmp_path / "store.yaml").write_text(
        json.dumps({"tenants": {api.tenant.name: {"buckets": {bucket: entry}}}})
    )
    for _ in range(2):
        run("apply", str(file))
    assert waiting(bucket, "action") == [("audit.insert",)]


def test_a_job_is_recorded_even_in_a_full_backlog(api, bucket):
    enable(api, bucket, "--max-backlog=10")
    assert [api.s3("PUT", f"/{bucket}/a", b"1").status for _ in range(10)][-1] == 503
    with acting_as(RequestContext("lifecycle", origin="job")):
        blocking.call(delete.delete, system(), bucket, "a")
    assert waiting(bucket, "action", "operation")[-1] == ("delete", "lifecycle")


def test_the_trail_covers_the_segments_of_large_objects(api, other, bucket):
    api.swift("PUT", f"/{bucket}_segments", expect=201)
    held = Bucket.objects.get(container_name=f"{bucket}_segments").name
    enable(api, bucket, "--reads", "--denials")
    deliver(bucket)
    api.swift("PUT", f"/{bucket}_segments/big/0", b"1", expect=201)
    assert [user.s3("GET", f"/{held}/big/0").status for user in (api, other)] == [200, 403]
    assert waiting(bucket, "type", "segment_bucket", "key") == [
        (kind, held, "big/0") for kind in ("change", "read", "denial")
    ]
    for container, status in ((api.new_bucket(), 400), (f"{bucket}_segments", 201)):
        manifest = {"x-object-manifest": f"{container}/big/"}
        api.swift("PUT", f"/{bucket}/big", headers=manifest, expect=status)


def test_earlier_large_objects_need_audited_segments(api, bucket, tmp_path):
    holder, setting = api.new_bucket(), {"target_bucket": new_vault(api)}
    api.swift("PUT", f"/{holder}/0", b"1", expect=201)
    listed = json.dumps([{"path": f"/{holder}/0"}]).encode()
    api.swift("PUT", f"/{bucket}/big?multipart-manifest=put", listed, expect=201)
    api.put(f"buckets/{bucket}/audit", setting, expect=409)
    with pytest.raises(CommandError, match=f"segments in {holder}"):
        enable(api, bucket)
    (file := tmp_path / "store.yaml").write_text(
        json.dumps({"tenants": {api.tenant.name: {"buckets": {bucket: {"audit": setting}}}}})
    )
    with pytest.raises(CommandError, match="its command first"):
        run("apply", str(file))
    enable(api, holder)
    enable(api, bucket)


def test_renames_and_repeated_reads_are_recorded(api, s3, bucket):
    s3.put_object(Bucket=bucket, Key="a", Body=b"1")
    s3.get_object(Bucket=bucket, Key="a")
    enable(api, bucket, "--reads")
    for _ in range(3):
        s3.get_object(Bucket=bucket, Key="a")
    s3.rename_object(Bucket=bucket, Key="b", RenameSource=f"{bucket}/a")
    assert waiting(bucket, "key", type="read") == [("a",)] * 3
    assert sorted(waiting(bucket, "key", type="change")) == [("a",), ("b",)]


def test_listening_to_all_buckets_is_a_read_of_those_with_events(api, s3, bucket):
    async def receive(store):
        who = Requester(s3._request_signer._credentials.access_key, ClientInfo())
        with closing(
            await listen(store, who, None, Selection(events=["s3:ObjectCreated:*"]))
        ) as it:
            await asyncio.to_thread(s3.put_object, Bucket=bucket, Key="a")
            async with asyncio.timeout(30):
                while await it.receive(1) == []:
                    pass

    enable(api, bucket, "--reads")
    blocking.call(receive)
    assert waiting(bucket, "action", type="read") == [("ListenNotification",)]
