"""What lifecycle rules or version limits would do to a bucket: now, and as its objects age."""

from __future__ import annotations

from objects.services.denials import probing
from objstore_api.dashboard.pages.buckets.base import BucketPage
from objstore_api.rest.configuration import Json
from objstore_core.base.errors import AccessDenied, AccountProblem

_EFFECTS = {
    "expire": "Delete objects",
    "expire_noncurrent": "Delete old versions",
    "expire_marker": "Remove delete markers",
    "abort_upload": "Abort uploads",
    "transition": "Move objects to",
    "transition_noncurrent": "Move old versions to",
}


def forecast(view: BucketPage, proposal: Json) -> Json | None:
    """The context of `forecast.html`, or None if the user may not list the versions."""
    path = f"{view.resource}/lifecycle/dry-run"
    try:
        with probing():
            now = view.api.post(path, proposal)
            later = view.api.post(path, proposal | {"eventually": True})
    except AccessDenied, AccountProblem:
        return None
    lines: dict[str, Json] = {}
    for column, dry_run in (("later", later), ("now", now)):
        for line in dry_run["actions"]:
            if line["objects"]:
                label = f"{_EFFECTS[line['action']]} {line['storage_class'] or ''}"
                lines.setdefault(label, {"examples": line["keys"][:10]})[column] = line
    return {"now": now, "later": later, "lines": lines}
