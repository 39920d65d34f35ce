"""The signature and the policy of a browser's POST form."""

from __future__ import annotations

import base64
import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime

from objstore_core.base import clock
from objstore_core.base.config import S3
from objstore_core.base.errors import (
    AccessDenied,
    InvalidAccessKeyId,
    InvalidArgument,
    InvalidPolicyDocument,
    InvalidRequest,
    SignatureDoesNotMatch,
)
from objstore_core.base.namespace import has_region
from objstore_core.base.signing import sigv2, sigv4, sigv4_claim
from objstore_core.tenants.principal import (
    Caller,
    check_security_token,
    is_access_key,
    signing_credential,
)

_V2_FIELDS = ("awsaccesskeyid", "signature")
_V4_FIELDS = ("x-amz-credential", "x-amz-signature", "x-amz-algorithm", "x-amz-date")
_NEED_NO_CONDITION = {"policy", "x-amz-signature", *_V2_FIELDS}
_KEY_FIELDS = ("awsaccesskeyid", "x-amz-credential")
_CREDENTIAL = re.compile(r"(.+)/([0-9]{8})/([^/]+)/s3/aws4_request")
_EXPIRATION = re.compile(r"[-0-9]{10}T[:0-9]{8}(\.[0-9]+)?(Z|\+00:00)")


@dataclass(frozen=True)
class FormSignature:
    """`scope` is the day and the region of a V4 signature, and None for V2."""

    access_key: str
    signature: str
    policy: str
    scope: tuple[str, str] | None
    token: str | None = field(default=None, repr=False)

    @property
    def credential(self) -> str:
        return signing_credential(self.access_key, self.token)

    @classmethod
    def parse(cls, fields: Mapping[str, str], settings: S3) -> FormSignature | None:
        """None for an anonymous form."""
        if fields.keys().isdisjoint(("policy", *_V2_FIELDS, *_V4_FIELDS)):
            return None
        token = fields.get("x-amz-security-token")
        is_v2 = not fields.keys().isdisjoint(_V2_FIELDS)
        for name in ("policy", *(_V2_FIELDS if is_v2 else _V4_FIELDS)):
            if not fields.get(name) or not (name in _KEY_FIELDS or fields[name].isascii()):
                raise InvalidArgument(
                    f"A signed form needs a valid {name} field.", argument_name=name
                )
        if (
            not settings.signature_v2
            if is_v2
            else fields["x-amz-algorithm"] != sigv4_claim.ALGORITHM
        ):
            raise InvalidRequest(f"Please sign the form with {sigv4_claim.ALGORITHM}.")
        if is_v2:
            return cls(fields["awsaccesskeyid"], fields["signature"], fields["policy"], None, token)
        parts = _CREDENTIAL.fullmatch(fields["x-amz-credential"])
        if parts is None or not (
            settings.any_region or parts[3] == settings.region or has_region(parts[3])
        ):
            raise InvalidArgument(
                f"Expected KEY/YYYYMMDD/{settings.region}/s3/aws4_request.",
                argument_name="x-amz-credential",
            )
        return cls(
            parts[1], fields["x-amz-signature"], fields["policy"], (parts[2], parts[3]), token
        )

    def verify(self, caller: Caller | None) -> None:
        check_security_token(caller, self.token)
        if caller is None or not (caller.session or is_access_key(caller.key_id)):
            raise InvalidAccessKeyId(AWSAccessKeyId=self.access_key)
        signed = self.policy.encode()
        if self.scope is None:
            sigv2.verify(
                sigv2.Claim(access_key=self.access_key, signature=self.signature),
                caller.secret,
                [signed],
            )
        elif not sigv4.is_same(
            sigv4.signing_key(caller.secret, *self.scope).sign(signed), self.signature
        ):
            raise SignatureDoesNotMatch(AWSAccessKeyId=self.access_key)


@dataclass
class PostPolicy:
    """`conditions` are operator, lower-case field name and value."""

    expires_at: datetime
    max_bytes: int
    min_bytes: int = 0
    conditions: list[tuple[str, str, str]] = field(default_factory=list)

    @classmethod
    def parse(cls, encoded: str, max_bytes: int) -> PostPolicy:
        try:
            # Unlike JSON, a policy may escape a dollar sign.
            text = re.sub(rb"(\\\\)|\\(\$)", rb"\1\2", base64.b64decode(encoded))
            match json.loads(text):
                case {"expiration": str(expiration), "conditions": [_, *_] as conditions} if (
                    _EXPIRATION.fullmatch(expiration)
                ):
                    policy = cls(datetime.fromisoformat(expiration), max_bytes)
                case _:
                    raise ValueError("it needs an expiration in ISO 8601 UTC, and conditions")
            for condition in conditions:
                policy._add(condition)
        except (ValueError, OverflowError, RecursionError) as error:
            raise InvalidPolicyDocument(f"Invalid Policy: {error}.") from None
        return policy

    def _add(self, condition: object) -> None:
        match condition:
            case dict() if len(condition) == 1:
                [(name, value)] = condition.items()
                self._add(["eq", f"${name}", value])
            case ["content-length-range", int() | str() as least, int() | str() as most] if (
                0 <= int(least) <= int(most)
            ):
                self.min_bytes = max(self.min_bytes, int(least))
                self.max_bytes = min(self.max_bytes, int(most))
            case [str(test), str(name), str() | int() as value] if test.lower() in (
                "eq",
                "starts-with",
            ) and name.startswith("$"):
                self.conditions.append((test.lower(), name[1:].lower(), str(value)))
            case _:
                raise ValueError(f"the condition {json.dumps(condition)} is not valid")

    def check(self, fields: Mapping[str, str]) -> None:
        """Raise `AccessDenied` unless every condition holds and every field has one."""
        if clock.now() >= self.expires_at:
            raise AccessDenied("Invalid according to Policy: Policy expired.")
        for test, name, expected in self.conditions:
            actual = fields.get(name, "")
            # A browser takes the last of several content types.
            values = (
                [one.strip() for one in actual.split(",")] if name == "content-type" else [actual]
            )
            if not (
                actual == expected if test == "eq" else all(v.startswith(expected) for v in values)
            ):
                failed = json.dumps([test, f"${name}", expected])
                raise AccessDenied(
                    f"Invalid according to Policy: Policy Condition failed: {failed}"
                )
        extra = fields.keys() - {name for _, name, _ in self.conditions} - _NEED_NO_CONDITION
        if names := ", ".join(
            sorted(name for name in extra if not name.startswith(("x-ignore-", "x-amz-checksum-")))
        ):
            raise AccessDenied(f"Invalid according to Policy: Extra input fields: {names}")
