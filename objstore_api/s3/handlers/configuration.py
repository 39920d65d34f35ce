"""Parts of a bucket's configuration that are read, replaced and deleted as a whole."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable
from dataclasses import dataclass
from typing import Generic

from buckets.configuration.access import BucketPolicy, PublicAccessBlock
from buckets.configuration.bucket import D
from buckets.configuration.cors import CorsConfiguration
from buckets.configuration.encryption import BucketEncryption
from buckets.configuration.website import Website
from objects.services import buckets as bucket_service
from objects.store import Store
from objstore_api.s3.handlers.settings import shown_bucket
from objstore_api.s3.request.bodies import read_document
from objstore_api.s3.request.subject import bucket_name
from objstore_api.s3.shapes import access, encryption, website, xml
from objstore_api.s3.wire import XML, Call, Header, Reply, xml_reply
from objstore_core.base.errors import (
    MalformedPolicy,
    NoSuchBucketPolicy,
    NoSuchCORSConfiguration,
    NoSuchPublicAccessBlockConfiguration,
    NoSuchWebsiteConfiguration,
    ServerSideEncryptionConfigurationNotFoundError,
    StoreError,
)


@dataclass(frozen=True)
class Subresource(Generic[D]):
    """The three handlers of one document. `parse` takes the body and the bucket's name."""

    kind: type[D]
    parse: Callable[[bytes, str], D]
    render: Callable[[D], bytes]
    missing: type[StoreError]
    content_type: Header = XML
    put_status: int = 200

    async def get(self, call: Call, store: Store) -> Reply:
        document = (await shown_bucket(call, store)).configuration.get(self.kind)
        if document is None:
            raise self.missing(bucket_name=call.bucket)
        return Reply(200, [self.content_type], self.render(document))

    async def put(self, call: Call, store: Store) -> Reply:
        body = await read_document(call)
        document = await asyncio.to_thread(self.parse, body, bucket_name(call))
        await bucket_service.configure(store, call.who, bucket_name(call), document)
        return Reply(self.put_status, body=None if self.put_status == 204 else b"")

    async def delete(self, call: Call, store: Store) -> Reply:
        await bucket_service.unconfigure(store, call.who, bucket_name(call), self.kind)
        return Reply(204, body=None)


def _parse_policy(body: bytes, bucket: str) -> BucketPolicy:
    try:
        return BucketPolicy.loads(body.decode(json.detect_encoding(body)), bucket)
    except UnicodeDecodeError:
        raise MalformedPolicy("Invalid policy: it must be encoded as UTF-8.") from None


async def get_policy_status(call: Call, store: Store) -> Reply:
    """GET ?policyStatus."""
    is_public = xml.element("IsPublic", (await shown_bucket(call, store)).configuration.is_public)
    return xml_reply(xml.document("PolicyStatus", is_public))


POLICY = Subresource(
    BucketPolicy,
    _parse_policy,
    lambda policy: policy.text.encode(),
    NoSuchBucketPolicy,
    content_type=(b"content-type", b"application/json"),
    put_status=204,
)
CORS = Subresource(
    CorsConfiguration,
    lambda body, _: access.parse_cors(body),
    access.cors_result,
    NoSuchCORSConfiguration,
)
PUBLIC_ACCESS = Subresource(
    PublicAccessBlock,
    lambda body, _: access.parse_public_access(body),
    access.public_access_result,
    NoSuchPublicAccessBlockConfiguration,
)
ENCRYPTION = Subresource(
    BucketEncryption,
    lambda body, _: encryption.parse_encryption(body),
    encryption.encryption_result,
    ServerSideEncryptionConfigurationNotFoundError,
)
WEBSITE = Subresource(
    Website,
    lambda body, _: website.parse_website(body),
    website.website_result,
    NoSuchWebsiteConfiguration,
)
