"""Writes a seeded history with every kind of object, bucket setting and identity."""

import base64
import hashlib
import json
import random
import zlib
from datetime import UTC, datetime
from functools import partial

import crc32c
from awscrt.checksums import crc64nvme

from tests.support.local_store import wait_for
from tests.support.minio import ROOT
from tests.support.minio_history.server import KEY_NAME

MIB = 1 << 20
KMS = {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": KEY_NAME}
ENCRYPTIONS = {"clear": {}, "s3": {"ServerSideEncryption": "AES256"}, "kms": KMS}
ODD_KEYS = ("a b+c%20", "é/日本", "<&>\"'", "tab\there", "line\u2028end", "folder/", "folder/in")
SUMS = {
    "CRC32": lambda data: zlib.crc32(data).to_bytes(4),
    "CRC32C": lambda data: crc32c.crc32c(data).to_bytes(4),
    "SHA1": lambda data: hashlib.sha1(data).digest(),
    "SHA256": lambda data: hashlib.sha256(data).digest(),
    "CRC64NVME": lambda data: crc64nvme(data).to_bytes(8),
}
USER, SERVICE_ACCOUNT = ("alice", "alice-secret"), ("alice-service", "service-secret")
# Longer than one fragment of an encrypted configuration file.
RESOURCES = [f"arn:aws:s3:::plain/{number:0140}/*" for number in range(105)]


def policy(resources, **more):
    statement = {"Effect": "Allow", "Action": ["s3:GetObject"], "Resource": resources, **more}
    return {"Version": "2012-10-17", "Statement": [statement]}


def checksum(algorithm, body):
    if algorithm is None:
        return {}
    return {f"Checksum{algorithm}": base64.b64encode(SUMS[algorithm](body)).decode()}


class History:
    """Keys that end in .txt are compressed. A tiny history is small enough to be committed."""

    def __init__(self, endpoint, release, seed, tiny=False):
        self.endpoint, self.s3 = endpoint, endpoint.s3
        self.has_full_checksums = release >= "2025"
        self.random, self.tiny = random.Random(seed), tiny

    def write(self):
        for bucket in ("plain", "versioned", "empty"):
            self.s3.create_bucket(Bucket=bucket)
        self.s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
        for name, encryption in ENCRYPTIONS.items():
            self.bodies(name, encryption)
            self.uploads(name, encryption)
        self.special_objects()
        self.versions()
        self.locks()
        self.settings()
        self.identities()

    def text(self, size):
        pieces, length = [], 0
        while length < size:
            repeats = self.random.choice((1, 2, 9, 70, 30_000 if self.tiny else 300))
            pieces.append(self.random.randbytes(self.random.randint(1, 9)).hex().encode() * repeats)
            length += len(pieces[-1])
        return b"".join(pieces)[:size]

    def put(self, key, body=None, bucket="plain", **options):
        body = self.random.randbytes(20) if body is None else body
        return self.s3.put_object(Bucket=bucket, Key=key, Body=body, **options).get("VersionId")

    def upload(self, key, parts, algorithm=None, **options):
        where = {"Bucket": "plain", "Key": key}
        options |= {"ChecksumAlgorithm": algorithm} if algorithm else {}
        where["UploadId"] = self.s3.create_multipart_upload(**where, **options)["UploadId"]
        done = []
        for number, body in parts.items():
            part = {"PartNumber": number, **checksum(algorithm, body)}
            done.append(part | {"ETag": self.s3.upload_part(**where, **part, Body=body)["ETag"]})
        if "ChecksumType" in options:
            where |= checksum(algorithm, b"".join(parts.values())) | {"ChecksumType": "FULL_OBJECT"}
        self.s3.complete_multipart_upload(**where, MultipartUpload={"Parts": done})

    def bodies(self, name, encryption):
        for size in (0, 1001) if self.tiny else (0, 1, 1001, 65_536, 65_537, MIB, 2 * MIB + 3):
            self.put(f"{name}/{size}", self.random.randbytes(size), **encryption)
        for size in (5000, 9 * MIB + 5):  # the larger one gets an index
            self.put(f"{name}/{size}.txt", self.text(size), **encryption)
        if not self.tiny:
            self.put(f"{name}/random.txt", self.random.randbytes(MIB + 9), **encryption)
        for key in ODD_KEYS:
            self.put(f"{name}/{key}", **encryption)
        self.put(f"{name}/empty-folder/", b"", **encryption)
        for algorithm in list(SUMS)[: None if self.has_full_checksums else -1]:
            self.put(f"{name}/{algorithm}", b"sum", **checksum(algorithm, b"sum"), **encryption)

    def uploads(self, name, encryption):
        parts = {2: self.text(9 * MIB), 7: self.text(6000)}
        self.upload(f"{name}/gaps.txt", parts, **encryption)
        parts = {1: self.text(5 * MIB + 1), 2: self.text(77)}
        self.upload(f"{name}/parts.txt", parts, "SHA256", **encryption)
        self.upload(f"{name}/one-part", {1: b"alone"}, "CRC32", **encryption)
        self.upload(f"{name}/empty-part", {1: b""}, **encryption)
        if not self.tiny:
            self.upload(f"{name}/parts", parts, "CRC32C", **encryption)
        if self.has_full_checksums:
            options = {"ChecksumType": "FULL_OBJECT", **encryption}
            self.upload(f"{name}/full.txt", parts, "CRC32", **options)

    def special_objects(self):
        self.put(
            "headers",
            ContentType="image/png",
            CacheControl="max-age=5",
            ContentDisposition="inline",
            ContentEncoding="br",
            ContentLanguage="de",
            Expires=datetime(2099, 1, 1, tzinfo=UTC),
            Metadata={"Colour": "Blue", "two-words": "a b"},
            Tagging="a=b+c&empty=",
        )
        self.put("blocks", bytes(range(251)) * 9000)
        self.put("reduced", StorageClass="REDUCED_REDUNDANCY")
        for key, context in (("context", {"z": "<é", "a": "1"}), ("own-context", {"plain": "x"})):
            encoded = base64.b64encode(json.dumps(context).encode()).decode()
            self.put(key, SSEKMSEncryptionContext=encoded, **KMS)
        for name, encryption in ENCRYPTIONS.items():
            for source in ("s3/1001", "kms/parts.txt", "clear/CRC32"):
                key = f"copies/{name}/{source}"
                self.s3.copy_object(
                    Bucket="plain", Key=key, CopySource=f"plain/{source}", **encryption
                )
        if self.endpoint.certificate:
            self.put("sse-c", SSECustomerAlgorithm="AES256", SSECustomerKey="k" * 32)
        self.s3.create_multipart_upload(Bucket="plain", Key="unfinished")

    def set_versioning(self, status):
        self.s3.put_bucket_versioning(
            Bucket="versioned", VersioningConfiguration={"Status": status}
        )

    def versions(self):
        self.put("0", bucket="versioned")
        for status in ("Enabled", "Suspended", "Enabled"):
            self.set_versioning(status)
            for _ in range(5 if self.tiny else 15):
                where = {"Bucket": "versioned", "Key": str(self.random.randrange(4))}
                encryption = self.random.choice(list(ENCRYPTIONS.values()))
                version = self.put(where["Key"], bucket="versioned", **encryption) or "null"
                match self.random.randrange(4):
                    case 0:
                        self.s3.delete_object(**where)
                    case 1:
                        self.s3.delete_object(**where, VersionId=version)
                    case 2:
                        tags = {"TagSet": [{"Key": "later", "Value": status}]}
                        self.s3.put_object_tagging(**where, Tagging=tags)
        self.put("folder/", bucket="versioned")
        where = {"Bucket": "versioned", "Key": "copied"}
        self.put("copied", bytes(300_000), "versioned")
        self.s3.copy_object(
            **where, CopySource=where, MetadataDirective="REPLACE", Metadata={"a": "b"}
        )
        self.s3.delete_object(**where)

    def locks(self):
        until = datetime(2099, 1, 2, 3, 4, 5, tzinfo=UTC)
        lock = {"ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": until}
        self.put("retained", b"x", "locked", ContentMD5="ndTkYSaMgDT1yFZOFVxnpg==", **lock)
        self.put("later", bucket="locked")
        where = {"Bucket": "locked", "Key": "later"}
        self.s3.put_object_legal_hold(**where, LegalHold={"Status": "ON"})
        retention = {"Mode": "GOVERNANCE", "RetainUntilDate": until}
        self.s3.put_object_retention(**where, Retention=retention)

    def settings(self):
        public = policy(["arn:aws:s3:::empty/*"], Principal="*")
        self.s3.put_bucket_policy(Bucket="empty", Policy=json.dumps(public))
        tags = {"TagSet": [{"Key": "team", "Value": "storage"}]}
        self.s3.put_bucket_tagging(Bucket="empty", Tagging=tags)
        rule = {"Status": "Enabled", "Filter": {"Prefix": "old/"}, "Expiration": {"Days": 30}}
        self.s3.put_bucket_lifecycle_configuration(
            Bucket="empty", LifecycleConfiguration={"Rules": [rule]}
        )
        default = {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": KEY_NAME}
        rules = {"Rules": [{"ApplyServerSideEncryptionByDefault": default}]}
        self.s3.put_bucket_encryption(Bucket="empty", ServerSideEncryptionConfiguration=rules)

    def identities(self):
        admin, (name, secret) = self.endpoint.admin, USER
        admin(
            "add-user", {"secretKey": secret, "status": "enabled"}, encrypted=True, accessKey=name
        )
        admin("add-canned-policy", policy(RESOURCES), name="long")
        admin("update-group-members", {"group": "staff", "members": [name]})
        attach = "set-user-or-group-policy"
        admin(attach, policyName="long,readonly", userOrGroup=name, isGroup="false")
        admin(attach, policyName="writeonly", userOrGroup="staff", isGroup="true")
        account = dict(zip(("accessKey", "secretKey"), SERVICE_ACCOUNT, strict=True))
        account |= {"targetUser": name, "policy": policy(["arn:aws:s3:::plain/clear/*"])}
        admin("add-service-account", account, encrypted=True)


def write_tiered(endpoint, remote):
    """Moves tiered/moved and tiered/deleted to a tier at `remote`."""
    endpoint.s3.create_bucket(Bucket="tiered")
    remote.s3.create_bucket(Bucket="cold")
    place = {"Endpoint": remote.url, "AccessKey": ROOT[0], "SecretKey": ROOT[1], "Bucket": "cold"}
    tier = {"Version": "v1", "Type": "minio", "Name": "COLD", "MinIO": place}
    endpoint.admin("tier", tier, encrypted=True)
    transition = {"Date": datetime(2020, 1, 1, tzinfo=UTC), "StorageClass": "COLD"}
    rules = {
        "Rules": [{"Status": "Enabled", "Filter": {"Prefix": ""}, "Transitions": [transition]}]
    }
    endpoint.s3.put_bucket_lifecycle_configuration(Bucket="tiered", LifecycleConfiguration=rules)
    for key in ("moved", "deleted"):
        endpoint.s3.put_object(Bucket="tiered", Key=key, Body=bytes(300_000))

    def classes():
        return {
            one["StorageClass"] for one in endpoint.s3.list_objects(Bucket="tiered")["Contents"]
        }

    wait_for(lambda: classes() == {"COLD"}, "the transition")


def write_replicated(endpoint, remote):
    """Replicates replicated/kept and replicated/purged to `remote`. Returns the latter's id."""
    bucket = {"Bucket": "replicated"}
    for s3 in (endpoint.s3, remote.s3):
        s3.create_bucket(**bucket)
        s3.put_bucket_versioning(**bucket, VersioningConfiguration={"Status": "Enabled"})
    target = {
        "endpoint": remote.url.removeprefix("http://"),
        "credentials": {"accessKey": ROOT[0], "secretKey": ROOT[1]},
        "targetbucket": "replicated",
        "type": "replication",
    }
    arn = endpoint.admin("set-remote-target", target, encrypted=True, bucket="replicated").json()
    enabled = "<Status>Enabled</Status>"
    rule = (
        f"{enabled}<Priority>1</Priority><DeleteReplication>{enabled}</DeleteReplication>"
        f"<DeleteMarkerReplication>{enabled}</DeleteMarkerReplication>"
        f"<Destination><Bucket>{arn}</Bucket></Destination>"
    )
    document = f"<ReplicationConfiguration><Rule>{rule}</Rule></ReplicationConfiguration>"
    endpoint.request("PUT", "/replicated?replication=", document.encode())
    for key in ("kept", "purged"):
        version = endpoint.s3.put_object(**bucket, Key=key, Body=b"x")["VersionId"]
        head = partial(endpoint.s3.head_object, **bucket, Key=key)
        wait_for(lambda head=head: head()["ReplicationStatus"] == "COMPLETED", "replication")
    return version
