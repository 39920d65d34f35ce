"""Finding the elements of an answer that botocore drops because S3's API does not have them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import Any
from xml.etree import ElementTree

# The key in an answer's `ResponseMetadata`.
UNKNOWN = "UnknownElements"
OPERATIONS = (
    "GetBucketCors",
    "GetBucketEncryption",
    "GetBucketLifecycleConfiguration",
    "GetBucketVersioning",
    "GetObjectLockConfiguration",
    "GetPublicAccessBlock",
)


def record(http_response: Any, parsed: dict[str, Any], model: Any, **_: Any) -> None:
    """A handler of botocore's `after-call`. It records paths such as `Rule[0]/Filter/Size`."""
    if http_response.status_code != 200 or not http_response.content:
        return
    shape = model.output_shape
    if payload := shape.serialization.get("payload"):
        shape = shape.members[payload]
    root = ElementTree.fromstring(http_response.content)
    parsed["ResponseMetadata"][UNKNOWN] = list(_unknown(root, shape, ""))


def _unknown(element: ElementTree.Element, shape: Any, path: str) -> Iterator[str]:
    members = getattr(shape, "members", {})
    known = {one.serialization.get("name", name): one for name, one in members.items()}
    seen: Counter[str] = Counter()
    for child in element:
        name = child.tag.rpartition("}")[2]
        member, number = known.get(name), seen[name]
        seen[name] += 1
        if member is not None and member.type_name == "list":
            yield from _unknown(child, member.member, f"{path}{name}[{number}]/")
        elif member is None or number:
            yield f"{path}{name}"
        else:
            yield from _unknown(child, member, f"{path}{name}/")
