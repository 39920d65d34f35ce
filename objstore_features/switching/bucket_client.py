"""Answers the importer's questions about a bucket's settings from MinIO's record of the bucket."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache
from types import SimpleNamespace
from typing import Any

import botocore.session
from botocore.exceptions import ClientError
from botocore.parsers import create_parser

from objstore_features.replication.peers import unknown_elements
from objstore_features.replication.peers.remote_client import BadAnswer, RemoteClient

_DOCUMENTS = {
    "GetBucketEncryption": "EncryptionConfigXML",
    "GetBucketLifecycleConfiguration": "LifecycleConfigXML",
    "GetBucketNotificationConfiguration": "NotificationConfigXML",
    "GetBucketPolicy": "PolicyConfigJSON",
    "GetBucketReplication": "ReplicationConfigXML",
    "GetBucketTagging": "TaggingConfigXML",
    "GetBucketVersioning": "VersioningConfigXML",
    "GetObjectLockConfiguration": "ObjectLockConfigXML",
}
_QUOTA = "QuotaConfigJSON"


class BucketClient(RemoteClient):
    """It opens no connection. A document that cannot be parsed is a `BadAnswer`."""

    def __init__(self, documents: Mapping[str, bytes]) -> None:
        self.documents = documents

    @property
    def unknown_documents(self) -> list[str]:
        """The targets of replication are left out, because its rules are reported."""
        others = self.documents.keys() - {*_DOCUMENTS.values(), _QUOTA}
        return sorted(name for name in others if not name.startswith("BucketTargets"))

    def call(self, operation: str, **parameters: Any) -> dict[str, Any]:
        name = operation.title().replace("_", "")
        if not (content := self.documents.get(_DOCUMENTS.get(name, ""))):
            absent: Any = {"Error": {"Code": "404"}, "ResponseMetadata": {"HTTPStatusCode": 404}}
            raise ClientError(absent, name)
        model = _service().operation_model(name)
        response = {"status_code": 200, "headers": {"server": "MinIO"}, "body": content}
        try:
            parsed: dict[str, Any] = create_parser("rest-xml").parse(response, model.output_shape)
            if name in unknown_elements.OPERATIONS:
                unknown_elements.record(
                    SimpleNamespace(status_code=200, content=content), parsed, model
                )
        except Exception as error:  # botocore's parsers raise anything
            raise BadAnswer(f"Its {_DOCUMENTS[name]} is not valid.") from error
        return parsed

    def get_path(self, path: str) -> bytes:
        if "get-bucket-quota" not in path:
            raise BadAnswer("Neither MinIO's configuration nor its variables define it.")
        return self.documents.get(_QUOTA, b"{}")


@cache
def _service() -> Any:
    return botocore.session.get_session().get_service_model("s3")
