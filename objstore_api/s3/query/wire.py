"""The query protocol: form-encoded parameters in, XML out."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import Any
from urllib.parse import parse_qsl

from objstore_api.s3.shapes import xml
from objstore_api.s3.wire import Header, Reply
from objstore_core.base.errors import RateLimited, StoreError, ValidationError
from objstore_core.tenants.iam.limits import is_storable

MAX_PARAMETERS = 500
NAMESPACES = {
    "iam": "https://iam.amazonaws.com/doc/2010-05-08/",
    "sts": "https://sts.amazonaws.com/doc/2011-06-15/",
}
_XML: Header = (b"content-type", b"text/xml")

# Elements by name. A list becomes `member` elements, and None is left out.
Result = Mapping[str, Any] | None


class Parameters(dict[str, str]):
    """Indexing a missing parameter is a `ValidationError`."""

    @classmethod
    def parse(cls, *encoded: bytes) -> Parameters:
        try:
            text = b"&".join(filter(None, encoded)).decode()
            pairs = parse_qsl(text, True, errors="strict", max_num_fields=MAX_PARAMETERS)
        except ValueError:
            raise ValidationError(f"Send at most {MAX_PARAMETERS} parameters, in UTF-8.") from None
        parameters = cls(pairs)
        if len(parameters) != len(set(pairs)):
            raise ValidationError("A parameter has two values.")
        if not all(map(is_storable, parameters.values())):
            raise ValidationError("A parameter contains a control character.")
        return parameters

    def __missing__(self, name: str) -> str:
        raise ValidationError(f"{name} is required.")

    def integer(self, name: str) -> int | None:
        text = self.get(name)
        if text is not None and not (text.isascii() and text.isdigit() and len(text) < 10):
            raise ValidationError(f"{name} must be a whole number of at most nine digits.")
        return None if text is None else int(text)

    def choice(self, name: str, *allowed: str) -> str:
        """The first allowed value is the default."""
        if (value := self.get(name, allowed[0])) not in allowed:
            raise ValidationError(f"{name} must be one of {', '.join(allowed)}.")
        return value

    def flag(self, name: str) -> bool:
        return self.choice(name, "false", "true") == "true"

    def members(self, name: str, suffix: str = "") -> list[str]:
        """A list, sent as `NAME.member.1SUFFIX` and so on."""
        count = sum(key.startswith(f"{name}.") and key.endswith(suffix) for key in self)
        return [self[f"{name}.member.{number + 1}{suffix}"] for number in range(count)]

    def tags(self) -> dict[str, str]:
        keys = self.members("Tags", ".Key")
        if len(set(keys)) < len(keys):
            raise ValidationError("Two tags have the same key.")
        return {key: self[f"Tags.member.{n}.Value"] for n, key in enumerate(keys, 1)}


def success(service: str, action: str, result: Result, request_id: str) -> Reply:
    content = {f"{action}Result": result, "ResponseMetadata": {"RequestId": request_id}}
    return _reply(200, service, f"{action}Response", content)


def error_reply(error: StoreError, service: str, request_id: str) -> Reply:
    shown = error.public
    details = {
        "Type": "Sender" if shown.status < 500 else "Receiver",
        "Code": shown.code,
        "Message": error.message if shown is type(error) else shown.says,
    }
    content = {"Error": details, "RequestId": request_id}
    reply = _reply(shown.status, service, "ErrorResponse", content)
    if isinstance(error, RateLimited):
        reply.headers += [(name.encode(), value.encode()) for name, value in error.headers]
        reply.headers.append((b"retry-after", b"1"))
    return reply


def _reply(status: int, service: str, root: str, content: Result) -> Reply:
    document = f'<{root} xmlns="{NAMESPACES[service]}">{_children(content or {})}</{root}>'
    return Reply(status, [_XML], document.encode("utf-8", "replace"))


def _children(content: Mapping[str, Any]) -> str:
    return "".join(_element(name, value) for name, value in content.items())


def _element(name: str, value: Any) -> str:
    if isinstance(value, datetime):
        value = value.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    if isinstance(value, Mapping):
        return f"<{name}>{_children(value)}</{name}>"
    if isinstance(value, Sequence) and not isinstance(value, str):
        item = "entry" if name.endswith("Map") else "member"
        return f"<{name}>{''.join(_element(item, one) for one in value)}</{name}>"
    return xml.element(name, value)
