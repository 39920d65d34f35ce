"""What clients did to a store, and the check that it still shows exactly that."""

import json
import random
from contextlib import suppress

import boto3
from botocore.exceptions import BotoCoreError, ClientError

from tests.support.accident_host import PASSWORD, USER

ALLOW_ALL = {"Statement": [{"Effect": "Allow", "Action": "s3:*", "Resource": "*"}]}
DENY = {
    "Effect": "Deny", "Principal": "*", "Action": "s3:PutObject",
    "Resource": "arn:aws:s3:::plain/denied",
}  # fmt: skip
SIZES = (*[1500] * 16, *[20_000] * 6, 300_000, 2_200_000)
BROKEN_OFF = "broken off"  # the damage lies behind bytes that were already sent


def code(call, **arguments):
    try:
        call(**arguments)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return "ok"


def content(name, size):
    """It compresses to about half."""
    return random.Random(name).randbytes(size // 2).hex().encode()


class Model:
    """`versions` maps bucket, key and version id to the bytes."""

    def __init__(self, store):
        self.store, self.s3, self.versions = store, store.s3, {}
        self._undecided = set()  # the keys whose last write may or may not have taken effect

    def write_first_half(self):
        self.s3.create_bucket(Bucket="plain")
        self.s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
        iam = self._client("iam")
        iam.create_user(UserName="app")
        iam.put_user_policy(UserName="app", PolicyName="all", PolicyDocument=json.dumps(ALLOW_ALL))
        keys = [iam.create_access_key(UserName="app")["AccessKey"] for _ in range(2)]
        self._key, self._revoked_key = [
            (one["AccessKeyId"], one["SecretAccessKey"]) for one in keys
        ]
        session = self._client("sts", *self._key).get_session_token()["Credentials"]
        self._session = session["AccessKeyId"], session["SecretAccessKey"], session["SessionToken"]
        self._app = self._client("s3", *self._key)
        self._revoked = [self._client("s3", *one) for one in (self._revoked_key, self._session)]
        assert all(code(one.head_bucket, Bucket="plain") == "ok" for one in self._revoked)
        self._put_all("old")
        self._held = self._put("locked", "held", 900)

    def write_second_half(self):
        """Undoes some of the first, so that an older file has something to bring back."""
        self._put_all("new")
        for name in [one for one in self.versions if one != self._held][::4]:
            self.s3.delete_object(Bucket=name[0], Key=name[1], VersionId=name[2])
            del self.versions[name]
        held = {"Bucket": "locked", "Key": "held", "VersionId": self._held[2]}
        self.s3.put_object_legal_hold(**held, LegalHold={"Status": "ON"})
        self.s3.put_bucket_policy(Bucket="plain", Policy=json.dumps({"Statement": [DENY]}))
        self._client("iam").delete_access_key(UserName="app", AccessKeyId=self._revoked_key[0])
        self._client("sts", *self._key).get_session_token()
        self.store.sql("DELETE FROM iam_session WHERE id = %s", self._session[0])
        upload = self.s3.create_multipart_upload(Bucket="plain", Key="open")["UploadId"]
        self._upload = {"Bucket": "plain", "Key": "open", "UploadId": upload}
        self.s3.upload_part(**self._upload, PartNumber=1, Body=b"part")
        self._filled = dict(self.versions)

    def reset(self):
        """For a fresh copy of the filled store."""
        self.versions, self._undecided = dict(self._filled), set()

    def use_while_damaged(self):
        """Before a check, a request may fail or miss an object, but must do no other harm."""
        for key in (f"late/{number:02}" for number in range(30)):
            self._undecided.add(key)
            with suppress(ClientError, BotoCoreError):
                self._put("locked", key, 1500)
                self._undecided.remove(key)
        unreadable = {name for name in self.versions if self._read_error(*name)}
        with suppress(BotoCoreError):
            assert all(code(one.head_bucket, Bucket="plain") != "ok" for one in self._revoked)
            assert code(self._app.put_object, Bucket="plain", Key="denied") != "ok"
            code(self.s3.delete_object, Bucket="locked", Key="held", VersionId=self._held[2])
        for name in [one for one in self.versions if one[0] == "plain"][::3]:
            del self.versions[name]
            self._undecided.add(name[1])
            with suppress(ClientError, BotoCoreError):
                self.s3.delete_object(Bucket="plain", Key=name[1])
                if name not in unreadable:
                    self._undecided.remove(name[1])
        return len(self.versions.keys() - self._filled.keys())

    def check(self):
        """Returns the error of each unreadable version. Anything else that is wrong fails."""
        listed = {
            (bucket, one["Key"], one["VersionId"])
            for bucket in ("plain", "locked")
            for one in self.s3.list_object_versions(Bucket=bucket).get("Versions", ())
            if one["Key"] not in self._undecided
        }
        assert listed == self.versions.keys(), listed ^ self.versions.keys()
        for client in self._revoked:
            assert code(client.head_bucket, Bucket="plain") in ("400", "403"), "access is back"
        assert code(self._app.put_object, Bucket="plain", Key="denied") == "AccessDenied"
        held = {"Bucket": "locked", "Key": "held", "VersionId": self._held[2]}
        assert code(self.s3.delete_object, **held) == "AccessDenied"
        assert len(self.s3.list_parts(**self._upload)["Parts"]) == 1
        probe = {"Bucket": "plain", "Key": "probe"}
        self._app.put_object(**probe, Body=b"probe", ServerSideEncryption="AES256")
        assert self._app.get_object(**probe)["Body"].read() == b"probe"
        self._app.delete_object(**probe)
        return {name: error for name in self.versions if (error := self._read_error(*name))}

    def _read_error(self, bucket, key, version):
        try:
            body = self.s3.get_object(Bucket=bucket, Key=key, VersionId=version)["Body"].read()
        except ClientError as error:
            return error.response["Error"]["Code"]
        except BotoCoreError:
            return BROKEN_OFF
        assert body == self.versions[bucket, key, version], f"wrong bytes for {key}"
        return None

    def _put_all(self, prefix):
        for number, size in enumerate(SIZES):
            self._put("plain", f"{prefix}/{number:02}", size)
        for number in range(3):
            self._put("locked", f"{prefix}/secret-{number}", 3000, ServerSideEncryption="AES256")
        self._put("plain", f"{prefix}/wide", 10, Metadata={"a": content(prefix, 2000).decode()})

    def _put(self, bucket, key, size, **options):
        answer = self.s3.put_object(Bucket=bucket, Key=key, Body=content(key, size), **options)
        name = bucket, key, answer.get("VersionId", "null")
        self.versions[name] = content(key, size)
        return name

    def _client(self, service, user=USER, password=PASSWORD, token=None):
        return boto3.client(
            service,
            endpoint_url=self.s3.meta.endpoint_url,
            region_name="us-east-1",
            aws_access_key_id=user,
            aws_secret_access_key=password,
            aws_session_token=token,
        )
