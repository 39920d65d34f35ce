"""What applications rely on is the same after an import from real MinIO."""

import base64
import json
from contextlib import ExitStack

import pytest
from botocore.exceptions import ClientError

from buckets import control
from objstore_core.base.config import override
from objstore_core.base.names import random_hex
from objstore_core.kms import control as kms
from objstore_core.tenants import accounts
from objstore_features.importing import starting
from objstore_features.replication.models import ImportedVersion
from objstore_site.preparation import implied_key
from tests.support.accounts import client_for
from tests.support.front import error, serving, to_server
from tests.support.in_process.replicating import add_remote, shrink_pieces, versions
from tests.support.minio import ROOT, Minio
from tests.support.regions import create_versioned
from workers.handlers.replicas.imports import imports

pytestmark = pytest.mark.cluster


class Source:
    def __init__(self, cleanup):
        self.key = f"key-{random_hex(8)}"
        secret = base64.b64encode(bytes(32)).decode()
        minio = Minio(cleanup, {"MINIO_KMS_SECRET_KEY": f"{self.key}:{secret}"})
        url = minio.start(minio.server.ports[0])
        self.s3, self.front = client_for(url, *ROOT), cleanup.enter_context(serving(to_server(url)))
        self.remote = add_remote(self.front.url, *ROOT)

    def at(self, key):
        return {"Bucket": self.bucket, "Key": key}

    def encrypt(self, algorithm, key=None, client=None):
        default = {"SSEAlgorithm": algorithm} | ({"KMSMasterKeyID": key} if key else {})
        rules = {"Rules": [{"ApplyServerSideEncryptionByDefault": default}]}
        (client or self.s3).put_bucket_encryption(
            Bucket=self.bucket, ServerSideEncryptionConfiguration=rules
        )

    def upload(self, key, sizes):
        begun = self.s3.create_multipart_upload(ChecksumAlgorithm="CRC32", **self.at(key))
        where, parts = self.at(key) | {"UploadId": begun["UploadId"]}, []
        for number, size in sizes.items():
            sent = self.s3.upload_part(
                PartNumber=number, Body=bytes(size), ChecksumAlgorithm="CRC32", **where
            )
            parts.append({"PartNumber": number} | {n: sent[n] for n in ("ETag", "ChecksumCRC32")})
        self.s3.complete_multipart_upload(MultipartUpload={"Parts": parts}, **where)

    def imported(self):
        """Run an import, and return the details of its findings."""
        run, _ = starting.start(self.remote, [self.bucket], self.tenant, "test")
        list(imports(str(run.id), None, None))
        run.refresh_from_db()
        return [one.get("detail", one) for one in run.report["findings"]]


@pytest.fixture(scope="module")
def far(site):
    with ExitStack() as cleanup:
        yield Source(cleanup)


@pytest.fixture
def source(api, far):
    far.tenant, far.bucket = api.tenant.name, f"import-{random_hex(12)}"
    far.front.behave()
    create_versioned(far.bucket, far.s3)
    return far


def shown(client, **request):
    answer = client.get_object(ChecksumMode="ENABLED", **request)
    names = (
        "ETag",
        "ChecksumCRC32",
        "ChecksumSHA256",
        "PartsCount",
        "ServerSideEncryption",
        "SSEKMSKeyId",
    )
    return [len(answer["Body"].read()), *map(answer.get, names)]


@pytest.mark.parametrize("algorithm", [None, "AES256", "aws:kms"])
def test_objects_keep_their_checksums_parts_and_encryption(s3, source, algorithm, monkeypatch):
    if algorithm:
        shrink_pieces(monkeypatch, 2 << 20)
        source.encrypt(algorithm, source.key if algorithm == "aws:kms" else None)
    source.s3.put_object(**source.at("folder/"))
    source.s3.put_object(Body=b"x", ChecksumAlgorithm="SHA256", **source.at("small"))
    source.upload("parts", {1: 5 << 20, 3 if algorithm == "AES256" else 2: 9})

    assert source.imported() == []

    requests = [source.at(key) for key in ("folder/", "small", "parts")]
    for request in (*requests, source.at("parts") | {"PartNumber": 1}):
        assert shown(s3, **request) == shown(source.s3, **request)
    assert s3.put_object(**source.at("new")).get("ServerSideEncryption") == algorithm


def test_a_bucket_is_encrypted_although_another_tenant_has_the_name_of_its_key(s3, source):
    name = f"other-{random_hex(8)}"
    accounts.create_tenant(name)
    kms.create(name, tenant=name)
    source.encrypt("aws:kms", source.key)

    def renamed(call):
        return 200, {}, source.front.forward(call)[2].replace(source.key.encode(), name.encode())

    source.front.misbehave(lambda call: "encryption" in call.query, renamed)

    assert [one.partition(":")[0] for one in source.imported()] == ["encryption"]
    assert s3.put_object(**source.at("new"))["SSEKMSKeyId"] == "default"


def test_a_default_key_that_was_chosen_here_comes_first(s3, source):
    own = kms.create(f"own-{random_hex(8)}").name
    s3.create_bucket(Bucket=source.bucket)
    source.encrypt("aws:kms", own, s3)
    source.s3.put_object(ServerSideEncryption="aws:kms", SSEKMSKeyId=source.key, **source.at("k"))

    assert source.imported() == []
    assert s3.head_object(**source.at("k"))["SSEKMSKeyId"] == own


def test_every_run_reports_parts_that_the_source_withheld(source):
    source.upload("k", {1: 9})
    source.front.misbehave(lambda call: "partNumber" in call.query, lambda _: error(501))
    for _ in range(2):
        assert source.imported() == ["It is here without its part boundaries."]


def test_a_version_that_came_without_its_checksum_is_reported(source):
    source.s3.put_object(Body=b"x", ChecksumAlgorithm="SHA256", **source.at("k"))

    def without_checksum(call):
        status, headers, body = source.front.forward(call)
        return status, {n: v for n, v in headers.items() if "checksum" not in n}, body

    source.front.answer = without_checksum
    source.imported()
    source.front.behave()
    earlier = {"tags": {}, "retention": None, "hold": False}
    ImportedVersion.objects.filter(id=versions(source.bucket).get().id).update(attributes=earlier)

    assert source.imported() == ["It is here without its SHA256 checksum."]


def test_a_bucket_keeps_its_creation_date(source):
    def created(client):
        dates = {one["Name"]: one["CreationDate"] for one in client.list_buckets()["Buckets"]}
        return dates[source.bucket]

    assert source.imported() == []
    assert control.get(source.bucket).created == created(source.s3)


def test_saved_version_ids_keep_working(s3, source):
    where = source.at('it\'s "100%s" \u00e9\u200b')
    first, second = (source.s3.put_object(Body=b"same", **where)["VersionId"] for _ in range(2))
    marker = source.s3.delete_object(**where)["VersionId"]
    assert source.imported() == []
    own = [one.id.hex for one in versions(source.bucket)]

    assert [s3.head_object(VersionId=one, **where)["VersionId"] for one in (second, first)] == own[
        1:
    ]
    tags = [{"Key": "a", "Value": "b"}]
    s3.put_object_tagging(VersionId=first, Tagging={"TagSet": tags}, **where)
    s3.copy_object(CopySource=where | {"VersionId": first}, **source.at("copy"))
    assert s3.get_object_tagging(**source.at("copy"))["TagSet"] == tags
    with pytest.raises(ClientError, match="NoSuchVersion"):
        s3.get_object(VersionId=first, **source.at("copy"))

    assert s3.delete_object(VersionId=marker, **where)["DeleteMarker"]
    named = [{"Key": where["Key"], "VersionId": second}]
    for _ in range(2):
        assert (
            s3.delete_objects(Bucket=source.bucket, Delete={"Objects": named})["Deleted"] == named
        )
    assert s3.head_object(**where)["VersionId"] == own[2]


def test_a_saved_id_does_not_get_around_a_deny_of_the_version(s3, source):
    saved = {"Key": "k", "VersionId": source.s3.put_object(**source.at("k"))["VersionId"]}
    source.imported()
    deny = {
        "Effect": "Deny",
        "Principal": "*",
        "Action": ["s3:GetObjectVersion", "s3:DeleteObjectVersion"],
        "Resource": f"arn:aws:s3:::{source.bucket}/*",
        "Condition": {"StringEquals": {"s3:VersionId": versions(source.bucket).get().id.hex}},
    }
    policy = json.dumps({"Version": "2012-10-17", "Statement": [deny]})
    s3.put_bucket_policy(Bucket=source.bucket, Policy=policy)

    for call in (s3.get_object, s3.delete_object):
        with pytest.raises(ClientError, match="AccessDenied"):
            call(Bucket=source.bucket, **saved)
    [refused] = s3.delete_objects(Bucket=source.bucket, Delete={"Objects": [saved]})["Errors"]
    assert refused["Code"] == "AccessDenied"


def test_the_implied_key_serves_requests_that_name_none(s3, bucket):
    name = f"implied-{random_hex(8)}"
    assert [len(implied_key.create(name, "test")) for _ in range(2)] == [1, 0]
    with override(kms={"implied_key": name}):
        written = s3.put_object(Bucket=bucket, Key="k", ServerSideEncryption="aws:kms")
    assert written["SSEKMSKeyId"] == name
