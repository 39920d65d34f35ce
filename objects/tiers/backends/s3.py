"""A tier in an S3 bucket, which may be versioned."""

from __future__ import annotations

from contextlib import suppress
from types import SimpleNamespace
from typing import Any

from boto3.s3.transfer import TransferConfig  # type: ignore[import-untyped]
from botocore.exceptions import ClientError
from django.core.files.base import File
from s3transfer.manager import TransferManager
from storages.backends.s3 import S3Storage
from storages.utils import clean_name

from objstore_core.base.config import environment
from objstore_core.base.outbound import for_botocore

# Each repeated PUT of a blob leaves one more version.
_MAX_VERSIONS = 100


class TierS3Storage(S3Storage):  # type: ignore[misc]  # django-storages has no types
    """Makes each request on the calling thread, where its deadline can interrupt it."""

    rewrites_in_place = True

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self.file_overwrite = True
        # One PUT for a blob: a multipart upload would be left behind by a killed worker.
        self.transfer_config = TransferConfig(
            use_threads=False, multipart_threshold=1 << 30, preferred_transfer_client="classic"
        )
        # One thread at a time uses an instance, so it needs no session for each thread.
        self._connections = SimpleNamespace()

    def _create_session(self) -> Any:
        session, client = super()._create_session(), self.client_config
        # As botocore does. Its timeouts stay too: that for connecting also limits each write.
        bundle = session._session.get_config_variable("ca_bundle")
        bundle = bundle or environment().get("REQUESTS_CA_BUNDLE") or True
        verify = bundle if self.verify is None else self.verify
        transport = for_botocore.Transport(
            verify=verify,
            has_own_authorities=self.verify not in (None, True),
            trusts_system=verify is True,
            proxies=client.proxies,
            proxies_config=client.proxies_config,
            client_cert=client.client_cert,
            timeout=(client.connect_timeout, client.read_timeout),
        )
        session.events.register_last("before-send.s3", transport.send)
        return session

    def _open(self, name: str, mode: str = "rb") -> Any:
        if self.gzip:
            return super()._open(name, mode)
        try:
            return File(self._client.get_object(**self._to_read(name))["Body"], name)
        except ClientError as error:
            if _status(error) == 404:
                raise FileNotFoundError(f"{name} does not exist") from error
            raise

    def save_only_version(self, name: str, content: File[bytes]) -> None:
        """Overwrite a file, and delete its previous version where the bucket allows that."""
        previous = None
        with suppress(ClientError):
            previous = self._client.head_object(**self._to_read(name)).get("VersionId")
        self.save(name, content)
        if previous not in (None, "null"):
            with suppress(ClientError):
                where = {"Bucket": self.bucket_name, "Key": self._key(name)}
                self._client.delete_object(**where, VersionId=previous)

    def delete(self, name: str) -> None:
        """Delete every version. A plain DELETE would only add a delete marker, and free nothing.

        It lists nothing, so an unversioned bucket needs no further permissions.
        """
        where = {"Bucket": self.bucket_name, "Key": self._key(name)}
        for _ in range(_MAX_VERSIONS):
            try:
                version_id = self._client.head_object(**self._to_read(name)).get("VersionId")
            except ClientError as error:
                if _status(error) != 404:
                    raise
                headers = error.response["ResponseMetadata"]["HTTPHeaders"]
                version_id = headers.get("x-amz-version-id")
                if not (version_id and headers.get("x-amz-delete-marker") == "true"):
                    return
            if version_id:
                self._client.delete_object(**where, VersionId=version_id)
            elif (answer := self._client.delete_object(**where)).get("DeleteMarker"):
                # The blob is older than the bucket's versioning.
                for each in {"null", answer.get("VersionId", "null")}:
                    self._client.delete_object(**where, VersionId=each)
        raise OSError(f"{name} still has versions after {_MAX_VERSIONS} deletes")

    @property
    def _client(self) -> Any:
        return self.connection.meta.client

    def _key(self, name: str) -> str:
        return str(self._normalize_name(clean_name(name)))

    def _to_read(self, name: str) -> dict[str, Any]:
        given = self.get_object_parameters(name)
        extra = {key: given[key] for key in TransferManager.ALLOWED_DOWNLOAD_ARGS if key in given}
        return {"Bucket": self.bucket_name, "Key": self._key(name), **extra}


def _status(error: ClientError) -> int:
    return int(error.response["ResponseMetadata"]["HTTPStatusCode"])
