"""How IAM's responses describe entities, and how its listings are paged."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any, TypeVar
from urllib.parse import quote

from django.db.models import QuerySet

from objstore_api.s3.query.wire import Parameters, Result
from objstore_core.base.errors import ValidationError
from objstore_core.tenants.iam.actors import Actor
from objstore_core.tenants.iam.entities import Holder, noun
from objstore_core.tenants.iam.models import IamRole

T = TypeVar("T")
Action = Callable[[Actor, Parameters], Result]

DEFAULT_ITEMS, MAX_ITEMS = 100, 1000


def document(text: str) -> str:
    """IAM returns policy documents percent-encoded."""
    return quote(text, safe="")


def tags(values: Mapping[str, str]) -> list[dict[str, str]]:
    return [{"Key": key, "Value": value} for key, value in sorted(values.items())]


def summary(entity: Holder) -> dict[str, Any]:
    kind, is_root = noun(type(entity)), getattr(entity, "is_root", False)
    described = {
        "Path": entity.path,
        f"{kind}Name": entity.name,
        f"{kind}Id": entity.tenant.account_id if is_root else str(entity.id),
        "Arn": entity.arn,
        "CreateDate": entity.created,
    }
    if isinstance(entity, IamRole):
        described["AssumeRolePolicyDocument"] = document(entity.trust_policy)
        described["Description"] = entity.description or None
        described["MaxSessionDuration"] = entity.max_session_s
    return described


def details(entity: Holder) -> dict[str, Any]:
    described = summary(entity) | {"Tags": tags(getattr(entity, "tags", {})) or None}
    return {noun(type(entity)): described}


def page(
    given: Parameters, items: Iterable[T], key: Callable[[T], str]
) -> tuple[list[T], dict[str, Any]]:
    """The items after `Marker`, in the order of `key`, and the elements that continue the list."""
    limit = given.integer("MaxItems")
    limit = DEFAULT_ITEMS if limit is None else limit
    if not 1 <= limit <= MAX_ITEMS:
        raise ValidationError(f"MaxItems must be 1 to {MAX_ITEMS}.")
    marker = given.get("Marker", "")
    after = [item for item in items if (key(item).lower(), key(item)) > (marker.lower(), marker)]
    after.sort(key=lambda item: (key(item).lower(), key(item)))
    is_truncated = len(after) > limit
    marker_element = key(after[limit - 1]) if is_truncated else None
    return after[:limit], {"IsTruncated": is_truncated, "Marker": marker_element}


def page_of_rows(given: Parameters, element: str, rows: QuerySet[Any]) -> dict[str, Any]:
    """Only the names of the other rows are read; `objstore_core.tenants.iam.limits` bounds their
    number.
    """
    names, continuation = page(given, rows.values_list("name", flat=True), str)
    found = {row.name: row for row in rows.filter(name__in=names)}
    return {element: [summary(found[name]) for name in names if name in found], **continuation}
