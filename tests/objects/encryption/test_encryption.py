"""Encryption at rest through S3 and REST: writes, reads, copies, tiers and replication."""

import base64
import hashlib
import json
import random
from dataclasses import replace

import pytest

from objects.models import Version
from objects.values import encryption_headers as sse
from objects.values.client import ClientInfo
from objstore_core.base.errors import InvalidArgument
from objstore_core.base.io import bridge
from objstore_core.base.io.streams import PIECE, Whole
from objstore_core.base.io.unannounced import announced
from objstore_core.base.names import random_hex
from objstore_core.kms import control as kms
from objstore_features.replication.models import Link, Transfer
from tests.support.commands import run_json
from tests.support.in_process.boto import boto_client, read, refused, upload_parts
from tests.support.in_process.replicating import link, run
from tests.support.in_process.tiered import Tiered, finish
from tests.support.work import perform
from workers.handlers.tiers.reencode import reencode

MARK = b"<plaintext marker>"


def customer_headers(key=b"1" * 32):
    values = ("AES256", *(base64.b64encode(v).decode() for v in (key, hashlib.md5(key).digest())))
    return dict(zip(sse.CUSTOMER, values, strict=True))


_ARGUMENTS = ("SSECustomerAlgorithm", "SSECustomerKey", "SSECustomerKeyMD5")
CUSTOMER = dict(zip(_ARGUMENTS, customer_headers().values(), strict=True))
STRANGER = dict(zip(_ARGUMENTS, customer_headers(b"2" * 32).values(), strict=True))
S3_MANAGED = {"ServerSideEncryption": "AES256"}
MODES = ("AES256", "aws:kms", "SSE-C")


def secret(size):
    return ((MARK + random.Random(size).randbytes(500)) * (size // 500 + 1))[:size]


def as_source(key):
    return {f"CopySource{name}": value for name, value in key.items()}


@pytest.fixture
def key(site):
    return kms.create(f"key-{random_hex(8)}").name


@pytest.fixture
def options(key):
    """For each mode, the arguments of a write and of a read."""
    return {
        None: ({}, {}),
        "AES256": (S3_MANAGED, {}),
        "aws:kms": ({"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": key}, {}),
        "SSE-C": (CUSTOMER, CUSTOMER),
    }


def stored_bytes(site, bucket, key):
    version = Version.objects.get(bucket__name=bucket, key=key, is_latest=True)
    return b"".join(
        site.store.segments._bytes[one.segment_id][one.offset + one.skip :][: one.length]
        for one in version.extents.order_by("position")
    )


def envelope(bucket, key):
    return Version.objects.get(bucket__name=bucket, key=key, is_latest=True).encryption


def set_default(s3, bucket, algorithm="AES256", **more):
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": algorithm, **more}}
    s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})


@pytest.mark.parametrize("mode", MODES)
def test_objects_of_every_size_read_back_and_are_stored_encrypted(site, s3, bucket, options, mode):
    write, key = options[mode]
    for size in (0, 1, 65_536, 65_537, 1_500_000, 8 << 20):
        content = secret(size)
        put = s3.put_object(Bucket=bucket, Key="k", Body=content, **write)
        head = s3.head_object(Bucket=bucket, Key="k", **key)

        assert read(s3, bucket, "k", **key) == read(s3, bucket, "k", **key) == content
        assert head["ContentLength"] == size
        assert MARK not in stored_bytes(site, bucket, "k")
        for name in write.keys() - {"SSECustomerKey"}:
            assert put[name] == head[name] == write[name]
        if size > 65_536:
            assert read(s3, bucket, "k", Range="bytes=65530-", **key) == content[65_530:]
        is_md5 = put["ETag"].strip('"') == hashlib.md5(content).hexdigest()
        assert is_md5 == (mode == "AES256") == ("ChecksumCRC64NVME" in put)


def test_a_range_reads_only_the_chunks_that_it_touches(site, s3, bucket, monkeypatch):
    content, asked, original = secret(2_000_000), [], site.store.segments.read
    s3.put_object(Bucket=bucket, Key="k", Body=content, **S3_MANAGED)
    monkeypatch.setattr(
        site.store.segments, "read", lambda at, a, b: asked.append(b - a) or original(at, a, b)
    )
    assert read(s3, bucket, "k", Range="bytes=1000000-1000009") == content[1_000_000:1_000_010]
    assert asked == [65_568]


def test_altered_ciphertext_is_never_returned(site, s3, bucket):
    s3.put_object(Bucket=bucket, Key="k", Body=secret(100_000), **S3_MANAGED)
    extent = Version.objects.get(bucket__name=bucket).extents.get()
    site.store.segments._bytes[extent.segment_id][extent.offset + 70_000] ^= 1
    with refused("InternalError"):
        read(s3, bucket, "k")


def test_a_cached_object_still_needs_its_customer_key(api, s3, bucket):
    s3.put_object(Bucket=bucket, Key="k", Body=MARK, **CUSTOMER)
    s3.put_object(Bucket=bucket, Key="plain", Body=MARK)
    assert read(s3, bucket, "k", **CUSTOMER) == MARK
    for name, given in (("k", {}), ("k", STRANGER), ("plain", CUSTOMER)):
        with refused("InvalidRequest"):
            read(s3, bucket, name, **given)
        with refused("400"):
            s3.head_object(Bucket=bucket, Key=name, **given)
        with refused("InvalidRequest"):
            s3.get_object_attributes(Bucket=bucket, Key=name, ObjectAttributes=["ETag"], **given)
        with refused("InvalidRequest"):
            s3.copy_object(
                Bucket=bucket, Key="c", CopySource=f"{bucket}/{name}", **as_source(given)
            )
    api.get(f"buckets/{bucket}/objects/k", expect=400)
    assert api.get(f"buckets/{bucket}/objects/k", headers=customer_headers()).content == MARK


@pytest.mark.parametrize(
    ("peer", "secure", "is_allowed"),
    [("192.0.2.1", False, False), ("192.0.2.1", True, True), ("::ffff:127.0.0.1", False, True)],
)
def test_customer_keys_need_tls_except_from_loopback(peer, secure, is_allowed):
    client = ClientInfo(peer=peer, secure=secure, headers=customer_headers())
    if is_allowed:
        assert sse.customer_key(client) == b"1" * 32
    else:
        with pytest.raises(InvalidArgument, match="HTTPS"):
            sse.customer_key(client)


@pytest.mark.parametrize(
    ("headers", "code"),
    [
        ({sse.ALGORITHM: "aes256"}, "InvalidArgument"),
        ({sse.ALGORITHM: "aws:kms"}, "InvalidArgument"),
        ({sse.KEY_ID: "default"}, "InvalidArgument"),
        ({sse.ALGORITHM: "aws:kms", sse.KEY_ID: "no such key"}, "KMS.NotFoundException"),
        ({sse.ALGORITHM: "aws:kms", sse.KEY_ID: "default", sse.CONTEXT: "W10="}, "InvalidArgument"),
        (customer_headers() | {sse.ALGORITHM: "AES256"}, "InvalidArgument"),
        (customer_headers(b"short"), "InvalidArgument"),
        (customer_headers() | {sse.CUSTOMER[2]: "AAAA"}, "InvalidArgument"),
        (customer_headers() | {sse.CUSTOMER[0]: "DES"}, "InvalidEncryptionAlgorithmError"),
        ({sse.CUSTOMER[0]: "AES256"}, "InvalidArgument"),
    ],
)
def test_bad_encryption_headers_store_nothing(api, bucket, headers, code):
    answer = api.s3("PUT", f"/{bucket}/k", b"x", headers)
    assert (answer.status, f"<Code>{code}<".encode() in answer.body) == (400, True)
    assert api.put(f"buckets/{bucket}/objects/k", b"x", headers=headers).json()["code"] == code
    assert not Version.objects.filter(bucket__name=bucket).exists()


@pytest.mark.parametrize("source", [None, *MODES])
def test_copies_between_all_modes(site, s3, bucket, options, source, small_parts):
    content = secret(200_000)
    s3.put_object(Bucket=bucket, Key="source", Body=content, **options[source][0])
    origin = {"CopySource": f"{bucket}/source", **as_source(options[source][1])}
    for mode, (write, key) in options.items():
        s3.copy_object(Bucket=bucket, Key="copy", **origin, **write)
        ranges = [origin | {"CopySourceRange": f"bytes={r}"} for r in ("70001-199999", "5-65541")]
        upload_parts(s3, bucket, "parts", [ranges[0], b"middle", ranges[1], b""], write, key)
        whole = content[70_001:] + b"middle" + content[5:65_542]
        s3.copy_object(
            Bucket=bucket, Key="again", CopySource=f"{bucket}/parts", **as_source(key), **write
        )

        assert read(s3, bucket, "copy", **key) == content
        assert read(s3, bucket, "parts", **key) == read(s3, bucket, "again", **key) == whole
        assert (
            read(s3, bucket, "parts", Range="bytes=129990-130020", **key) == whole[129_990:130_021]
        )
        assert read(s3, bucket, "parts", PartNumber=2, **key) == b"middle"
        for name in ("copy", "parts", "again"):
            assert (MARK in stored_bytes(site, bucket, name)) == (mode is None)
            assert (envelope(bucket, name) or {}).get("mode") == mode


def test_a_bucket_default_covers_every_way_of_writing(site, api, s3, bucket, key, small_parts):
    plain, content = api.new_bucket(), secret(1000)
    for where in (plain, bucket):
        s3.put_object(Bucket=where, Key="old", Body=content)
    arn = f"arn:aws:kms:us-east-1:123456789012:key/{key}"
    set_default(s3, bucket, "aws:kms", KMSMasterKeyID=arn)

    s3.put_object(Bucket=bucket, Key="put", Body=content)
    s3.copy_object(Bucket=bucket, Key="copy", CopySource=f"{plain}/old")
    s3.copy_object(Bucket=bucket, Key="old", CopySource=f"{bucket}/old")
    upload_parts(s3, bucket, "parts", [{"CopySource": f"{plain}/old"}])
    api.put(f"buckets/{bucket}/objects/rest", content, expect=200)
    batch(api, "copy", plain, key="old", dest_bucket=bucket, dest_key="batch")

    for name in ("put", "copy", "old", "parts", "rest", "batch"):
        assert s3.head_object(Bucket=bucket, Key=name)["SSEKMSKeyId"] == arn
        assert api.get(f"buckets/{bucket}/objects/{name}").content == content
        assert MARK not in stored_bytes(site, bucket, name)
    assert api.get(f"buckets/{bucket}/encryption").json()["key_id"] == arn
    s3.delete_bucket_encryption(Bucket=bucket)
    assert "ServerSideEncryption" not in s3.put_object(Bucket=bucket, Key="put", Body=content)


def batch(api, operation, bucket, options=None, **item):
    body = {
        "operation": operation,
        "operations": [{"bucket": bucket, **item}],
        "options": options or {},
    }
    report = api.post("batch", body, expect=200).json()
    assert report["results"][0]["status"] == "succeeded", report


def test_one_setting_encrypts_everything(site, s3, bucket, monkeypatch):
    config = site.store.config
    always = replace(config, encryption=replace(config.encryption, always=True))
    monkeypatch.setattr(site.store, "config", always)
    assert s3.put_object(Bucket=bucket, Key="k", Body=MARK)["ServerSideEncryption"] == "AES256"
    assert MARK not in stored_bytes(site, bucket, "k")


@pytest.mark.parametrize("mode", MODES)
def test_moves_and_restores_keep_the_encryption(site, api, s3, versioned, options, mode):
    write, key = options[mode]
    first = s3.put_object(Bucket=versioned, Key="a", Body=MARK, **write)["VersionId"]
    before, elsewhere = stored_bytes(site, versioned, "a"), api.new_bucket()
    run_json("bucket", "set", elsewhere, "--storage-policy", "rep-2")
    batch(api, "move", versioned, key="a", dest_key="b")
    batch(api, "restore", versioned, key="a", version_id=first)
    batch(api, "copy", versioned, key="a", dest_bucket=elsewhere)
    for where in ((versioned, "a"), (versioned, "b"), (elsewhere, "a")):
        assert (read(s3, *where, **key), stored_bytes(site, *where)) == (MARK, before)


def test_parts_need_the_customer_key_of_their_upload(s3, bucket):
    where = {"Bucket": bucket, "Key": "k"}
    where["UploadId"] = s3.create_multipart_upload(**where, **CUSTOMER)["UploadId"]
    s3.upload_part(**where, PartNumber=1, Body=b"first", **CUSTOMER)
    etag = s3.upload_part(**where, PartNumber=1, Body=b"again", **CUSTOMER)["ETag"]
    parts = {"MultipartUpload": {"Parts": [{"PartNumber": 1, "ETag": etag}]}}
    for wrong in ({}, STRANGER):
        with refused("InvalidRequest"):
            s3.upload_part(**where, PartNumber=1, Body=b"wrong", **wrong)
    with refused("InvalidRequest"):
        s3.complete_multipart_upload(**where, **parts, **STRANGER)
    s3.complete_multipart_upload(**where, **parts, **CUSTOMER)
    assert read(s3, bucket, "k", **CUSTOMER) == b"again"


@pytest.mark.parametrize("header", [sse.ALGORITHM, sse.CUSTOMER[0]])
def test_an_unknown_algorithm_is_denied_by_a_policy_or_else_invalid(api, s3, bucket, header):
    s3.put_object(Bucket=bucket, Key="source")
    requests = [("PUT", "k", {}), ("POST", "k?uploads=", {})]
    requests.append(("PUT", "k", {"x-amz-copy-source": f"{bucket}/source"}))

    def statuses():
        sent = {header: "AES192"}
        rest = api.put(f"buckets/{bucket}/objects/k", headers=sent).status_code
        return {rest} | {api.s3(m, f"/{bucket}/{p}", b"", sent | h).status for m, p, h in requests}

    assert statuses() == {400}
    deny = {"Effect": "Deny", "Principal": "*", "Action": "s3:PutObject", "Resource": "*"}
    deny["Condition"] = {"StringEquals": {f"s3:{header}": "AES192"}}
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": [deny]}))
    assert statuses() == {403}


def test_a_policy_that_demands_encryption_admits_the_parts_of_an_encrypted_upload(api, s3, bucket):
    early = s3.create_multipart_upload(Bucket=bucket, Key="early")["UploadId"]
    deny = {"Effect": "Deny", "Principal": "*", "Action": "s3:PutObject"}
    deny["Resource"] = f"arn:aws:s3:::{bucket}/*"
    deny["Condition"] = {"StringNotEquals": {"s3:x-amz-server-side-encryption": "AES256"}}
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": [deny]}))

    upload_parts(s3, bucket, "k", [MARK], S3_MANAGED)
    assert read(s3, bucket, "k") == MARK
    with refused("AccessDenied"):
        s3.upload_part(Bucket=bucket, Key="early", UploadId=early, PartNumber=1, Body=MARK)
    header = {sse.ALGORITHM: "AES256"}
    assert (
        api.s3("PUT", f"/{bucket}/early?partNumber=1&uploadId={early}", MARK, header).status == 403
    )

    new = {"bucket": bucket, "key": "resumable", "total_size": len(MARK)}
    api.post("uploads", new, expect=403)
    api.post("uploads", new, headers={sse.CUSTOMER[0]: "AES256"}, expect=400)
    upload = api.post("uploads", new, headers=header, expect=200).json()["upload_id"]
    api.put(f"uploads/{upload}/parts/1", MARK, expect=204)
    api.post(f"uploads/{upload}/complete", {}, expect=200)
    assert s3.head_object(Bucket=bucket, Key="resumable")["ServerSideEncryption"] == "AES256"


def test_a_bucket_can_block_customer_keys(s3, bucket):
    rules = {"Rules": [{"BlockedEncryptionTypes": {"EncryptionType": ["SSE-C"]}}]}
    s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration=rules)
    assert s3.get_bucket_encryption(Bucket=bucket)["ServerSideEncryptionConfiguration"] == rules
    with refused("AccessDenied"):
        s3.put_object(Bucket=bucket, Key="k", Body=MARK, **CUSTOMER)


def test_a_tenant_cannot_use_the_key_of_another(api, other, s3, bucket):
    theirs = kms.create(f"theirs-{random_hex(8)}", tenant=other.tenant.name).name
    write = {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": theirs}
    boto_client(other).put_object(Bucket=other.new_bucket(), Key="k", Body=MARK, **write)
    with refused("KMS.NotFoundException"):
        s3.put_object(Bucket=bucket, Key="k", Body=MARK, **write)
    with refused("KMS.NotFoundException"):
        set_default(s3, bucket, "aws:kms", KMSMasterKeyID=theirs)
    api.get(f"kms-keys/{theirs}", expect=404)
    assert theirs not in api.get("kms-keys").text


def test_temporary_files_hold_no_plaintext(tmp_path):
    content = secret(3 * PIECE)
    spooled = bridge.run(announced(Whole(content), expected=None, limit=2**30, directory=tmp_path))
    assert MARK not in spooled._file._file.read()
    spooled._file.rewind()
    assert b"".join(iter(lambda: bridge.run(spooled.read()), b"")) == content


def test_tiers_move_ciphertext_without_the_key(api, s3, tmp_path, small_parts):
    tiered, content = Tiered(api, tmp_path / "tier"), secret(300_000)
    upload_parts(s3, tiered.bucket, "k", [content[:70_000], content[70_000:]], CUSTOMER, CUSTOMER)
    api.put(f"buckets/{tiered.bucket}/storage", {"storage_policy": "rep-3"}, expect=403)
    run_json("bucket", "set", tiered.bucket, "--storage-policy", "rep-3")
    perform(reencode, tiered.bucket)
    assert tiered.policies("k") == {"rep-3"}

    tiered.move_all(tiered.cold)
    assert [MARK in blob.read_bytes() for blob in tiered.blobs()] == [False]
    s3.restore_object(Bucket=tiered.bucket, Key="k", RestoreRequest={"Days": 1})
    finish("restore")
    assert read(s3, tiered.bucket, "k", **CUSTOMER) == content


def test_replicas_stay_encrypted(site, api, s3, versioned, options, small_parts):
    same, rekeyed, content = api.new_bucket("Enabled"), api.new_bucket("Enabled"), secret(150_000)
    other_key = kms.create(f"other-{random_hex(8)}").name
    link(api, versioned, (same, {}), (rekeyed, {"kms_key_id": other_key}))
    for mode in MODES:
        upload_parts(s3, versioned, mode, [content[:70_000], content[70_000:]], *options[mode])
        s3.put_object(Bucket=versioned, Key=f"{mode} empty", **options[mode][0])
    run(versioned)

    assert not Transfer.objects.exists()
    for mode in MODES:
        key = options[mode][1]
        assert read(s3, same, mode, **key) == content
        assert read(s3, same, mode, PartNumber=2, **key) == content[70_000:]
        assert read(s3, same, f"{mode} empty", **key) == b""
        assert envelope(same, mode)["mode"] == envelope(same, f"{mode} empty")["mode"] == mode
        assert MARK not in stored_bytes(site, same, mode)
    assert envelope(same, "aws:kms")["key"] == envelope(versioned, "aws:kms")["key"]
    assert envelope(rekeyed, "aws:kms")["key"] == other_key
    Link.objects.all().delete()
