"""The one authentication gate: nothing reaches a handler but through `Gate.admit`.

Here: which form of signature a request uses, what it must contain, whether it holds; with what is
known of key and bucket that is judged. Not here: the arithmetic of signatures
(objstore_core.base.signing.sigv4), the judgement (objstore_api.s3.auth.judgement), bodies
(objstore_api.s3.request.framing).

Order of checks: form and clock, the key, the signature, the bucket, whether the operation could be
allowed, the rate limits, the expected owner. The handler's service then authorizes the call.

Promise: no call is refused upon what was remembered, and none is admitted upon it but where its
commit checks every revision again (`Operation.rechecked`; ADR 0015).
"""

from __future__ import annotations

from contextlib import suppress
from datetime import UTC, datetime

from objects.access.requester import Requester
from objects.metadata.found import Found, Question
from objects.services.admission import check_standing, may_use_remembered
from objects.services.presign import MAX_EXPIRES_S, other_signing_secrets, signing_secret
from objects.store import Store
from objstore_api.s3.auth import judgement, signature_v2
from objstore_api.s3.auth.judgement import may_begin_again
from objstore_api.s3.request import hoisted
from objstore_api.s3.request.target import Hosts
from objstore_api.s3.wire import Call
from objstore_core.base import clock
from objstore_core.base.config import S3
from objstore_core.base.errors import (
    AccessDenied,
    AuthorizationHeaderMalformed,
    AuthorizationQueryParametersError,
    InvalidAccessKeyId,
    InvalidArgument,
    InvalidRequest,
    PresignedExpiryOutOfRange,
    RequestTimeTooSkewed,
    SignatureDoesNotMatch,
    StoreError,
)
from objstore_core.base.hashing.checksums import EMPTY_SHA256
from objstore_core.base.namespace import has_region
from objstore_core.base.observability import metrics
from objstore_core.base.signing import sigv2, sigv4, sigv4_claim
from objstore_core.tenants.principal import (
    Caller,
    check_security_token,
    is_access_key,
    signing_credential,
)

_NOT_TWICE = frozenset(
    {"authorization", "x-amz-date", "x-amz-content-sha256", "x-amz-security-token"}
)
_HASH = "x-amz-content-sha256"
# `hoisted` has moved a presigned URL's token into the headers.
TOKEN = "x-amz-security-token"

Claim = sigv2.Claim | sigv4_claim.Claim


class Signature:
    """A signature that holds, and what continues from it."""

    __slots__ = ("claim", "key")

    def __init__(self, claim: sigv4_claim.Claim, key: sigv4.SigningKey) -> None:
        self.claim = claim
        self.key = key

    def chain(self) -> sigv4.ChunkChain:
        """The chunk signatures that follow."""
        claim = self.claim
        return sigv4.ChunkChain(self.key, claim.timestamp, claim.scope, claim.signature)


class Gate:
    """Decides about calls. Holds no state of any request."""

    def __init__(self, settings: S3) -> None:
        self._region = settings.region
        self._accepts_any_region = settings.any_region
        self._max_skew_s = settings.max_skew_s
        self._accepts_v2 = settings.signature_v2
        self._hosts = Hosts(settings.domains)

    async def admit(self, call: Call, store: Store, repeated: frozenset[str]) -> None:
        """Fill in `found`, `caller`, `signature` and `payload_sha256`, or raise what refuses the
        call.

        `repeated` names the headers that came more than once.
        """
        operation = call.operation
        call.signature = call.caller = call.payload_sha256 = None
        if operation.public:
            # A preflight needs no signature, and a POST form carries its own in the body.
            return
        try:
            claim, payload_hash = self._claim(call, repeated)
        except StoreError:
            metrics.auth_failure.add()
            raise
        access_key = None
        if claim is not None:
            access_key = signing_credential(claim.access_key, call.headers.get(TOKEN))
            call.auth_type = (
                "REST-HEADER" if "authorization" in call.headers else "REST-QUERY-STRING"
            )
            call.signature_version = "AWS" if type(claim) is sigv2.Claim else sigv4_claim.ALGORITHM
        store.limiter.refuse_if_blocked(access_key, call.bucket)
        version_id = call.query.get("versionId") if call.query else None
        malformed: InvalidArgument | None = None
        try:
            question = Question(
                access_key, call.bucket, call.key, version_id, operation.wants_version
            )
        except InvalidArgument as why:
            # Nobody learns of it before it is known who asks, and that the bucket is there.
            malformed, question = why, Question(access_key, call.bucket)
        if "versionId" not in operation.query:
            version_id = None
        found = None
        if claim is not None and operation.rechecked and not malformed and may_begin_again(call):
            found = store.remembered(question)
        if found is None or not self._admits(call, claim, payload_hash, found):
            # Kept even if the request is refused: the bucket may log that.
            found = call.found = await store.look(question)
            if claim is not None:
                self._authenticate(call, claim, payload_hash, found.caller)
        await judgement.admit(call, store, found, version_id)
        if malformed is not None:
            raise malformed

    def _claim(self, call: Call, repeated: frozenset[str]) -> tuple[Claim | None, str]:
        """Who says they signed this, checked for form and clock; None when nobody does."""
        headers, query = call.headers, call.query
        authorization = headers.get("authorization", "")
        in_query = bool(query) and any(name in query for name in sigv4_claim.QUERY_FIELDS)
        is_older = bool(query) and "AWSAccessKeyId" in query  # Signature Version 2, in a URL
        mechanisms = bool(authorization) + in_query + is_older
        if not mechanisms:
            return None, ""
        if mechanisms > 1:
            raise InvalidArgument(
                "Only one auth mechanism allowed; only the X-Amz-Algorithm query parameter, "
                "Signature query string parameter or the Authorization header should be specified",
                argument_name="Authorization",
                argument_value=authorization.partition("Signature=")[0],
            )
        if repeated and (twice := sorted(repeated & _NOT_TWICE)):
            raise InvalidArgument(f"{twice[0]} is given more than once.", argument_name=twice[0])
        if in_query:
            return self._from_query(call)
        if authorization.startswith(sigv4_claim.ALGORITHM):
            return self._from_header(call, authorization)
        if is_older or authorization.startswith(sigv2.SCHEME):
            return self._from_v2(call, authorization)
        raise _unsupported()

    def _from_v2(self, call: Call, authorization: str) -> tuple[sigv2.Claim, str]:
        # S3 Control has no V2, which would leave its parameters unsigned.
        if not self._accepts_v2 or call.operation.level == "control":
            raise _unsupported()
        if authorization:
            claim = sigv2.parse_authorization(authorization)
        else:
            claim = sigv2.parse_query(call.query)
        if claim.expires is None:
            given, _, signed_at = _request_time(call)
            call.signature_age_ms = self._check_skew(given, signed_at)
        elif (now := clock.timestamp()) > int(claim.expires):
            raise AccessDenied(
                "Request has expired", expires=_iso(int(claim.expires)), server_time=_iso(now)
            )
        payload_hash = self._payload_hash(call, required=False)
        if payload_hash in (sigv4.STREAMING, sigv4.STREAMING_TRAILER):
            raise InvalidRequest("A body with signed chunks needs AWS4-HMAC-SHA256.")
        return claim, payload_hash

    def _from_header(self, call: Call, authorization: str) -> tuple[sigv4_claim.Claim, str]:
        claim = sigv4_claim.parse_authorization(authorization)
        given, claim.timestamp, signed_at = _request_time(call)
        self._check_scope(claim, AuthorizationHeaderMalformed)
        if claim.day != claim.timestamp[:8]:
            raise AuthorizationHeaderMalformed(
                f"Invalid credential date {claim.day!r}; it is not that of x-amz-date.",
                region=self._region,
            )
        call.signature_age_ms = self._check_skew(given, signed_at)
        _check_signed_headers(call, claim)
        return claim, self._payload_hash(call, required=True)

    def _check_skew(self, given: str, signed_at: int) -> int:
        """Returns the signature's age in milliseconds."""
        now = clock.timestamp()
        if not -self._max_skew_s <= now - signed_at <= self._max_skew_s:
            raise RequestTimeTooSkewed(
                request_time=given,
                server_time=_iso(now),
                max_allowed_skew_milliseconds=self._max_skew_s * 1000,
            )
        return int((now - signed_at) * 1000) if now > signed_at else 0

    def _from_query(self, call: Call) -> tuple[sigv4_claim.Claim, str]:
        claim = sigv4_claim.parse_query(call.query)
        assert claim.expires_s is not None
        self._check_scope(claim, AuthorizationQueryParametersError)
        if not 1 <= claim.expires_s <= MAX_EXPIRES_S:
            raise PresignedExpiryOutOfRange()
        signed_at = sigv4_claim.parse_timestamp(claim.timestamp)
        assert signed_at is not None
        now = clock.timestamp()
        if now < signed_at - self._max_skew_s:
            raise AccessDenied("Request is not valid yet", server_time=_iso(now))
        if now > signed_at + claim.expires_s:
            raise AccessDenied(
                "Request has expired",
                X_Amz_Expires=claim.expires_s,
                expires=_iso(signed_at + claim.expires_s),
                server_time=_iso(now),
            )
        call.signature_age_ms = max(0, int((now - signed_at) * 1000))
        _check_signed_headers(call, claim)
        payload_hash = self._payload_hash(call, required=False)
        in_url = call.query.get("X-Amz-Content-Sha256", sigv4.UNSIGNED)
        if in_url == sigv4.UNSIGNED and _HASH not in claim.signed_headers.split(";"):
            # The URL allows any body. A hash that the uploader adds is compared with the body only.
            return claim, in_url
        return claim, payload_hash

    def _check_scope(self, claim: sigv4_claim.Claim, error: type[StoreError]) -> None:
        is_other = claim.region != self._region and not self._accepts_any_region
        if is_other and claim.region and not has_region(claim.region):
            raise error(
                f"The authorization is malformed; the region '{claim.region}' is wrong; "
                f"expecting '{self._region}'",
                headers=(("x-amz-bucket-region", self._region),),
                region=self._region,
            )
        if claim.service != "s3":
            raise error(
                f"The authorization is malformed; incorrect service '{claim.service}'. "
                "This endpoint belongs to 's3'.",
                region=self._region,
            )

    def _payload_hash(self, call: Call, *, required: bool) -> str:
        """What stands for the payload in the canonical request; sets `payload_sha256`."""
        given = call.headers.get(_HASH)
        if given is None and not required:
            given = call.query.get("X-Amz-Content-Sha256", sigv4.UNSIGNED)
        if given is None:
            if call.key is not None or call.method not in ("GET", "HEAD", "DELETE"):
                raise InvalidRequest(f"Missing required header for this request: {_HASH}")
            given = EMPTY_SHA256
        if given in sigv4.CONSTANTS:
            return given
        lowered = given.lower()
        if lowered != EMPTY_SHA256 and not sigv4_claim.is_hex64(lowered):
            raise InvalidArgument(
                f"{_HASH} must be UNSIGNED-PAYLOAD, STREAMING-UNSIGNED-PAYLOAD-TRAILER, "
                "STREAMING-AWS4-HMAC-SHA256-PAYLOAD, STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER "
                "or a valid sha256 value.",
                argument_name=_HASH,
                argument_value=given,
            )
        call.payload_sha256 = lowered
        return given

    def _admits(
        self, call: Call, claim: Claim | None, payload_hash: str, remembered: Found
    ) -> bool:
        """Whether the call is admitted upon what is remembered; a refusal wants to be fresh."""
        assert claim is not None
        try:
            self._verify(call, claim, payload_hash, remembered.caller)
            judgement.check_owner(call, remembered)
        except StoreError:
            call.signature = call.caller = None
            return False
        who, version_id = Requester(None, call), call.query.get("versionId")
        if not may_use_remembered(remembered, who, call.operation.name, call.key, version_id):
            call.signature = call.caller = None
            return False
        metrics.auth_success.add()
        return True

    def _authenticate(
        self, call: Call, claim: Claim, payload_hash: str, caller: Caller | None
    ) -> None:
        try:
            self._verify(call, claim, payload_hash, caller)
        except StoreError:
            metrics.auth_failure.add()
            raise
        metrics.auth_success.add()

    def _verify(self, call: Call, claim: Claim, payload_hash: str, caller: Caller | None) -> None:
        """The key exists and made this signature, and may still sign."""
        # Tokens and console users sign nothing but the URLs that the server presigns for them.
        is_presigned = isinstance(claim, sigv4_claim.Claim) and claim.expires_s is not None
        check_security_token(caller, call.headers.get(TOKEN))
        if caller is None or not (is_presigned or caller.session or is_access_key(caller.key_id)):
            raise InvalidAccessKeyId(AWSAccessKeyId=claim.access_key)
        signature: Signature | sigv2.Claim
        if isinstance(claim, sigv2.Claim):
            candidates = signature_v2.strings_to_sign(call, claim, self._hosts.bucket(call.host))
            sigv2.verify(claim, caller.secret, candidates)
            signature = claim
        else:
            if is_presigned and not caller.session:
                key = _verify_presigned(call, claim, payload_hash, caller)
            else:
                key = _verify_v4(call, claim, payload_hash, caller.secret)
            signature = Signature(claim, key)
        check_standing(caller)
        call.caller = caller
        call.signature = signature
        call.payload_hash = payload_hash


def _request_time(call: Call) -> tuple[str, str, int]:
    """Return the request's date as sent, as `yyyymmddThhmmssZ`, and as Unix time."""
    given = call.headers.get("x-amz-date")
    if given is None:
        given = call.headers.get("date", "")
    if (signed_at := sigv4_claim.parse_timestamp(given)) is not None:
        return given, given, signed_at
    stamp = sigv4_claim.timestamp_of_date(given) or ""
    signed_at = sigv4_claim.parse_timestamp(stamp)
    if signed_at is None:
        raise AccessDenied("AWS authentication requires a valid Date or x-amz-date header")
    return given, stamp, signed_at


def _check_signed_headers(call: Call, claim: sigv4_claim.Claim) -> None:
    """`host` and every `x-amz-*` header must be under the signature.

    The payload hash and the headers in a presigned URL's query are, without being listed.
    """
    signed = sigv4.header_names(claim.signed_headers)
    unsigned = [name for name in call.headers if name not in signed and name.startswith("x-amz-")]
    if unsigned:
        in_query = hoisted.from_query(call.query)
        unsigned = [n for n in unsigned if n != _HASH and in_query.get(n) != call.headers[n]]
    if unsigned or "host" not in signed:
        raise AccessDenied(
            "There were headers present in the request which were not signed",
            HeadersNotSigned=", ".join(sorted(unsigned) or ["host"]),
        )


def _unsupported() -> InvalidRequest:
    return InvalidRequest(
        "The authorization mechanism you have provided is not supported. "
        "Please use AWS4-HMAC-SHA256."
    )


def _iso(seconds: float) -> str:
    return datetime.fromtimestamp(int(seconds), UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def _verify_presigned(
    call: Call, claim: sigv4_claim.Claim, payload_hash: str, caller: Caller
) -> sigv4.SigningKey:
    """A URL that the server signed outlives a rotation of the master key."""
    try:
        return _verify_v4(call, claim, payload_hash, signing_secret(caller))
    except SignatureDoesNotMatch:
        for secret in other_signing_secrets(caller):
            with suppress(SignatureDoesNotMatch):
                return _verify_v4(call, claim, payload_hash, secret)
        raise


def _verify_v4(
    call: Call, claim: sigv4_claim.Claim, payload_hash: str, secret: str
) -> sigv4.SigningKey:
    return sigv4.verify(
        claim,
        secret,
        method=call.method,
        raw_path=call.raw_path,
        raw_query=call.raw_query,
        headers=call.headers,
        payload_hash=payload_hash,
    )
