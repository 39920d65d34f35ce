"""Presents a recorded denial to one viewer, who sees only the policies that they may read."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from django.urls import reverse

from objstore_api.dashboard.policy_builder import formatted
from objstore_api.dashboard.views import EXPECTED_ERRORS
from objstore_api.rest.configuration import Json
from objstore_api.rest.in_process import Api
from objstore_core.base.errors import AccessDenied
from objstore_core.tenants.iam.built_in import BUILT_IN
from objstore_core.tenants.iam.models import IamGroup, IamRole, ManagedPolicy
from objstore_core.tenants.models import AccountUser
from objstore_features.identity import grants

# The model, REST collection and edit page of each kind of entity.
_ENTITIES: dict[str, tuple[Any, str, str]] = {
    "user": (AccountUser, "users", "ui:users_edit"),
    "group": (IamGroup, "iam/groups", "ui:groups_edit"),
    "role": (IamRole, "iam/roles", "ui:roles_edit"),
    "policy": (ManagedPolicy, "iam/policies", "ui:policies_edit"),
}
_CALLERS_OWN = ("user_policy", "session_policy", "token_scope")
_FOREIGN = "The bucket is another tenant's. Both its owner and the user's policy must allow this."


def present(api: Api, denial: Json) -> Json:
    """The `reason`, the `links` to policies by label, and the `statement` if one decided."""
    bucket, caller = denial.get("bucket"), denial.get("caller")
    owner = bucket and api.identity.tenants().filter(pk=bucket["tenant_id"]).first()
    links = {}
    if caller and denial["source"] == "default" and not caller["is_root"]:
        page = _ENTITIES[caller["kind"]][2]
        links[f"Edit the policies of {caller['name']}"] = reverse(page, args=[caller["id"]])
    if bucket and not owner and denial["source"] not in _CALLERS_OWN:
        return {"reason": _FOREIGN, "links": {}}
    if denial["statement"] is not None:
        return _with_statement(replace(api, tenant=owner.name) if owner else api, denial)
    if bucket and denial["source"] == "default":
        links["Edit the bucket's policy"] = reverse("ui:bucket_policy", args=[bucket["name"]])
    is_visible = caller and api.identity.users().filter(pk=caller["id"]).exists()
    groups = grants.explain(caller["id"]) if caller and is_visible else ""
    return {"reason": denial["reason"] + _listed_part(denial) + groups, "links": links}


def _listed_part(denial: Json) -> str:
    """A listing's resource is the bucket, which does not show why a key for a folder is refused."""
    if (prefix := denial.get("prefix")) is None:
        return ""
    return f" It asked for the prefix {prefix!r}." if prefix else " It asked for the whole bucket."


def _with_statement(api: Api, denial: Json) -> Json:
    shown = {"reason": denial["reason"], "statement": formatted(denial["statement"]), "links": {}}
    if denial["policy"] in BUILT_IN:
        return shown
    try:
        url, field, document = _current_policy(api, denial)
    except AccessDenied:
        return {"reason": "A policy that you may not read denies it.", "links": {}}
    except EXPECTED_ERRORS:
        return shown | {"has_changed": True}
    if lines := _lines_of(denial["statement"], document):
        return shown | {"links": {"Open this statement": f"{url}#{field}:{lines}"}}
    return shown | {"links": {"Open the policy": url}, "has_changed": True}


def _current_policy(api: Api, denial: Json) -> tuple[str, str, Json]:
    """The URL of the policy's editor, the name of its field there, and that field's content."""
    if denial["source"] == "bucket_policy":
        name = denial["bucket"]["name"]
        return reverse("ui:bucket_policy", args=[name]), "text", api.get(f"buckets/{name}/policy")
    if denial["source"] == "trust_policy":
        kind, field, lookup = "role", "trust_policy", {"name": denial["role"]}
    elif denial["policy"] is None:
        kind, field, lookup = "user", "policy", {"pk": denial["caller"]["id"]}
    elif denial["policy"].startswith("arn:"):
        kind, field, lookup = "policy", "document", {"name": denial["policy"].rpartition("/")[2]}
    else:
        kind, _, name = denial["holder"].partition(" ")
        field, lookup = "inline_policies", {"name": name}
    model, collection, page = _ENTITIES[kind]
    entity = model.objects.get(tenant_id=denial["caller"]["tenant_id"], **lookup)
    return reverse(page, args=[entity.pk]), field, api.get(f"{collection}/{entity.pk}")[field]


def _lines_of(statement: Json, document: Json) -> str:
    """Where the editor shows the statement, such as `4-9`. It is empty if that is gone."""
    wanted = [line.strip() for line in formatted(statement).split("\n")[1:-1]]
    lines = [line.strip() for line in formatted(document).split("\n")]
    for start in range(1, len(lines)):
        if lines[start - 1].endswith("{") and lines[start : start + len(wanted)] == wanted:
            return f"{start}-{start + len(wanted) + 1}"
    return ""
