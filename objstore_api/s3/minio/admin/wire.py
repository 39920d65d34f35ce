"""The requests, replies and errors of MinIO's admin API."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import Any, Literal, TypeVar
from urllib.parse import parse_qs

import orjson

from objects.store import Store
from objstore_api.s3.wire import Reply
from objstore_core.base.errors import InvalidArgument, OperationNotImplemented, StoreError
from objstore_core.tenants.iam.actors import Actor

T = TypeVar("T")

JSON = [(b"content-type", b"application/json")]

# By our code and the error's detail `Kind`.
_MINIO_ERRORS = {
    ("NoSuchEntity", "user"): (404, "XMinioAdminNoSuchUser"),
    ("NoSuchEntity", "group"): (404, "XMinioAdminNoSuchGroup"),
    ("NoSuchEntity", "policy"): (404, "XMinioAdminNoSuchPolicy"),
    ("NoSuchEntity", "service account"): (404, "XMinioInvalidIAMCredentials"),
    ("NoSuchEntity", "configuration"): (400, "XMinioAdminNoSuchConfigTarget"),
    ("EntityAlreadyExists", "service account"): (400, "XMinioIAMServiceAccountNotAllowed"),
    ("DeleteConflict", "group"): (400, "XMinioAdminGroupNotEmpty"),
    ("InvalidArgument", "attachment"): (400, "XMinioAdminPolicyChangeAlreadyApplied"),
    ("InvalidArgument", None): (400, "XMinioAdminInvalidArgument"),
    ("ValidationError", None): (400, "XMinioAdminInvalidArgument"),
    ("MalformedPolicyDocument", None): (400, "XMinioMalformedIAMPolicy"),
    ("InvalidClientTokenId", None): (403, "InvalidAccessKeyId"),
    ("MissingAuthenticationToken", None): (403, "AccessDenied"),
}


class Query:
    """A request's parameters, some of which may be repeated."""

    def __init__(self, raw: bytes) -> None:
        try:
            self._values = parse_qs(raw.decode(), keep_blank_values=True, errors="strict")
        except ValueError:
            raise InvalidArgument("The query is not valid UTF-8.") from None
        if any("\0" in one for values in self._values.values() for one in values):
            raise InvalidArgument("The query contains a NUL character.")

    def refuse_others(self, known: Sequence[str]) -> None:
        """Raise for a parameter that would be ignored."""
        for name in self._values.keys() - set(known):
            raise OperationNotImplemented(f"The parameter {name[:64]!r} is not supported.")

    def all(self, name: str) -> list[str]:
        return [value for value in self._values.get(name, ()) if value]

    def get(self, name: str) -> str:
        """The parameter's one value; empty if it is absent."""
        values = self._values.get(name, [""])
        if len(values) > 1:
            raise InvalidArgument(f"The parameter {name} is given more than once.")
        return values[0]

    def required(self, name: str) -> str:
        if value := self.get(name):
            return value
        raise InvalidArgument(f"The parameter {name} is required.")

    def flag(self, name: str) -> bool:
        if self.get(name) not in ("", "true", "false"):
            raise InvalidArgument(f"The parameter {name} must be true or false.")
        return self.get(name) == "true"


class Fields:
    """A JSON object. As in Go, a field with its type's zero value counts as absent."""

    def __init__(self, body: bytes, *known: str) -> None:
        try:
            given = orjson.loads(body)
        except orjson.JSONDecodeError:
            raise InvalidArgument("The body is not valid JSON.") from None
        if not isinstance(given, dict):
            raise InvalidArgument("The body must be a JSON object.")
        for name in given.keys() - set(known):
            if given[name]:
                raise OperationNotImplemented(f"The field {name[:64]!r} is not supported.")
        self._given = given

    def get(self, name: str, kind: type[T]) -> T:
        value = self._given.get(name)
        if value is not None and type(value) is not kind:
            raise InvalidArgument(f"The field {name} has the wrong type.")
        return kind() if value is None else value

    def text(self, name: str) -> str:
        if "\0" in (text := self.get(name, str)):
            raise InvalidArgument(f"The field {name} contains a NUL character.")
        return text

    def texts(self, name: str) -> list[str]:
        values = self.get(name, list)
        if not all(isinstance(one, str) and "\0" not in one for one in values):
            raise InvalidArgument(f"The field {name} must be a list of names.")
        return values

    def document(self, name: str) -> str | None:
        """A nested document as JSON text."""
        value = self._given.get(name)
        return None if value is None else orjson.dumps(value).decode()


@dataclass(frozen=True)
class Request:
    """An authenticated call. `body` is decrypted."""

    actor: Actor
    query: Query
    body: bytes
    host: str
    # What the route's `prepare` has returned.
    prepared: Any = None


@dataclass(frozen=True)
class Route:
    """One call. Its handler runs in a thread, and returns a JSON value, bytes or None."""

    handler: Callable[[Request], Any]
    parameters: tuple[str, ...] = ()
    encrypted: Literal["request", "reply", "both", "neither"] = "neither"
    # It is about the bucket that its parameter `bucket` names, and not about identities.
    is_for_bucket: bool = False
    # Of a reply without a body. mc insists on the one that MinIO sends.
    empty_status: int = 200
    # Asks an outside party, before the handler's transaction begins.
    prepare: Callable[[Store, Request], Awaitable[Any]] | None = None
    # Takes a lock that must precede the tenant's.
    lock: Callable[[], None] | None = None
    # It is about the cell that receives it, and is not forwarded to the directory.
    is_local: bool = False
    # Of a reply without a body.
    headers: tuple[tuple[bytes, bytes], ...] = ()


def is_enabled(status: str) -> bool:
    """Reads the status of a user, group or service account."""
    if status not in ("enabled", "on", "disabled", "off"):
        raise InvalidArgument("The status must be enabled or disabled.")
    return status in ("enabled", "on")


def status_text(enabled: bool) -> str:
    return "enabled" if enabled else "disabled"


def error_reply(error: StoreError, request_id: str) -> Reply:
    """MinIO's JSON form, with MinIO's code where clients act on it."""
    shown = error.public
    kind = error.details.get("Kind")
    key = (shown.code, kind if isinstance(kind, str) else None)
    status, code = _MINIO_ERRORS.get(key, (shown.status, shown.code))
    message = error.message if shown is type(error) else shown.says
    body = {"Code": code, "Message": message, "RequestId": request_id}
    return Reply(status, list(JSON), orjson.dumps(body))
