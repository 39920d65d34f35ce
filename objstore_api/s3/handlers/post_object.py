"""PostObject: an upload from an HTML form, which carries its own signature."""

from __future__ import annotations

from collections.abc import Mapping
from urllib.parse import quote, urlencode, urlsplit

from objects.metadata.found import Question
from objects.services.admission import check_standing
from objects.services.versions import write
from objects.store import Store
from objstore_api.s3.auth import judgement
from objstore_api.s3.auth.post_policy import FormSignature, PostPolicy
from objstore_api.s3.handlers import drafts
from objstore_api.s3.handlers.described import SYSTEM_HEADERS
from objstore_api.s3.handlers.object_write import stored_reply
from objstore_api.s3.minio.refusals import refuse_form_fields
from objstore_api.s3.request.form import Form
from objstore_api.s3.request.subject import bucket_name, key_of
from objstore_api.s3.shapes import xml
from objstore_api.s3.shapes.tagging import parse_object_tags
from objstore_api.s3.wire import Call, Reply, header, xml_reply
from objstore_core.base import clock, request_context
from objstore_core.base.errors import (
    EntityTooSmall,
    InvalidArgument,
    RequestHeaderSectionTooLarge,
    StoreError,
)
from objstore_core.base.io.unannounced import announced
from objstore_core.base.names import check_key
from objstore_core.base.observability import metrics
from objstore_core.base.signing.sigv4_claim import ALGORITHM, parse_timestamp

# The other request headers must not act on the object: the form's policy does not cover them.
_KEPT_HEADERS = (
    "expect",
    "host",
    "origin",
    "referer",
    "user-agent",
    "content-length",
    "transfer-encoding",
    "x-amz-expected-bucket-owner",
)


async def post_object(call: Call, store: Store) -> Reply:
    """POST bucket: authenticate the form, then store its file as a PUT of its fields would."""
    form = Form(call.body, call.headers.get("content-type", ""))
    fields = await form.read_fields()
    refuse_form_fields(fields)
    if not fields.get("key"):
        raise InvalidArgument("The form needs a key field before its file.", argument_name="key")
    call.key = check_key(fields["key"])
    min_bytes, max_bytes = 0, store.config.limits.put_bytes
    if signature := await _authenticate(call, store, fields):
        policy = PostPolicy.parse(signature.policy, max_bytes)
        policy.check({**fields, "bucket": str(call.bucket)})
        min_bytes, max_bytes = policy.min_bytes, policy.max_bytes
    kept = {name: call.headers[name] for name in _KEPT_HEADERS if name in call.headers}
    call.headers = _as_headers(fields) | kept
    if sum(map(len, call.headers.values())) > store.config.limits.header_bytes:
        raise RequestHeaderSectionTooLarge(max_header_size_allowed=store.config.limits.header_bytes)
    await judgement.admit(call, store, call.found)
    draft = await drafts.with_acl(call, store, drafts.put_draft(call))
    put = await write.prepare(store, call.who, bucket_name(call), call.key, draft, is_form=True)
    call.body = await announced(
        form, expected=None, limit=max_bytes, directory=store.config.home / "tmp"
    )
    if (call.body.length or 0) < min_bytes:
        raise EntityTooSmall(proposed_size=call.body.length, min_size_allowed=min_bytes)
    return _success(call, fields, stored_reply(await put(call.body), draft))


async def _authenticate(
    call: Call, store: Store, fields: Mapping[str, str]
) -> FormSignature | None:
    signature = FormSignature.parse(fields, store.config.s3)
    call.found = await store.look(
        Question(signature.credential if signature else None, call.bucket)
    )
    if signature is None:
        return None
    try:
        signature.verify(call.found.caller)
        call.caller = call.found.caller
        assert call.caller is not None
        check_standing(call.caller)
    except StoreError:
        metrics.auth_failure.add()
        raise
    metrics.auth_success.add()
    call.auth_type, call.signature_version = "POST", ALGORITHM if signature.scope else "AWS"
    if signature.scope and (signed_at := parse_timestamp(fields["x-amz-date"])) is not None:
        call.signature_age_ms = max(0, int((clock.timestamp() - signed_at) * 1000))
    if context := request_context.current.get():
        context.principal = signature.credential
    return signature


def _as_headers(fields: Mapping[str, str]) -> dict[str, str]:
    headers = {
        "x-amz-acl" if name == "acl" else name: value.strip().encode().decode("latin-1")
        for name, value in fields.items()
        if value and (name.startswith("x-amz-") or name in ("acl", "content-md5", *SYSTEM_HEADERS))
    }
    if fields.get("tagging"):
        headers["x-amz-tagging"] = urlencode(parse_object_tags(fields["tagging"].encode()))
    return headers


def _success(call: Call, fields: Mapping[str, str], stored: Reply) -> Reply:
    etag = dict(stored.headers)[b"etag"].decode()
    query = urlencode({"bucket": call.bucket, "key": call.key, "etag": etag}, quote_via=quote)
    if target := _redirect(
        fields.get("success_action_redirect") or fields.get("redirect", ""), query
    ):
        return Reply(303, [*stored.headers, header(b"location", target)])
    path = call.raw_path.decode("latin-1").rstrip("/")
    location = f"{'https' if call.secure else 'http'}://{call.host}{path}/{quote(key_of(call))}"
    headers = [*stored.headers, header(b"location", location)]
    match fields.get("success_action_status"):
        case "200":
            return Reply(200, headers)
        case "201":
            values = {"Location": location, "Bucket": call.bucket, "Key": call.key, "ETag": etag}
            inside = "".join(xml.element(name, value) for name, value in values.items())
            # S3 sends this one document without a namespace.
            body = f'<?xml version="1.0" encoding="UTF-8"?>\n<PostResponse>{inside}</PostResponse>'
            return xml_reply(body.encode(), 201, headers)
    return Reply(204, headers, None)


def _redirect(url: str, query: str) -> str | None:
    """The URL with the query appended; None if it is no web address."""
    try:
        parts = urlsplit(quote(url, safe="%/:=&?~#+!$,;'@()*[]"))
    except ValueError:
        return None
    if parts.scheme not in ("http", "https") or not parts.netloc:
        return None
    return parts._replace(query=f"{parts.query}&{query}" if parts.query else query).geturl()
