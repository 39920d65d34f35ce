"""The actions of IAM on inline and managed policies."""

from __future__ import annotations

from collections import Counter
from datetime import datetime
from functools import partial
from typing import Any

from objstore_api.s3.query import shapes
from objstore_api.s3.query.shapes import Action
from objstore_api.s3.query.wire import Parameters, Result
from objstore_core.tenants.iam import entities, permissions, policies
from objstore_core.tenants.iam.actors import Actor
from objstore_core.tenants.iam.built_in import BUILT_IN
from objstore_core.tenants.iam.entities import HOLDERS, Holder, noun
from objstore_core.tenants.iam.models import ManagedPolicy


def put_inline(model: type[Holder], actor: Actor, given: Parameters) -> None:
    name = given[f"{noun(model)}Name"]
    permissions.put_inline(actor, model, name, given["PolicyName"], given["PolicyDocument"])


def get_inline(model: type[Holder], actor: Actor, given: Parameters) -> Result:
    kind = noun(model)
    holder = entities.find(actor, model, given[f"{kind}Name"], f"Get{kind}Policy")
    name = permissions.inline_name(holder, given["PolicyName"])
    text = shapes.document(holder.inline_policies[name])
    return {f"{kind}Name": holder.name, "PolicyName": name, "PolicyDocument": text}


def list_inline(model: type[Holder], actor: Actor, given: Parameters) -> Result:
    kind = noun(model)
    holder = entities.find(actor, model, given[f"{kind}Name"], f"List{kind}Policies")
    names, continuation = shapes.page(given, holder.inline_policies, str)
    return {"PolicyNames": names, **continuation}


def delete_inline(model: type[Holder], actor: Actor, given: Parameters) -> None:
    permissions.delete_inline(actor, model, given[f"{noun(model)}Name"], given["PolicyName"])


def attach(model: type[Holder], actor: Actor, given: Parameters) -> None:
    permissions.attach(actor, model, given[f"{noun(model)}Name"], given["PolicyArn"])


def detach(model: type[Holder], actor: Actor, given: Parameters) -> None:
    permissions.detach(actor, model, given[f"{noun(model)}Name"], given["PolicyArn"])


def list_attached(model: type[Holder], actor: Actor, given: Parameters) -> Result:
    kind = noun(model)
    holder = entities.find(actor, model, given[f"{kind}Name"], f"ListAttached{kind}Policies")
    arns, continuation = shapes.page(given, _below(given, holder.attached_policies), str)
    attached = [{"PolicyName": arn.rpartition("/")[2], "PolicyArn": arn} for arn in arns]
    return {"AttachedPolicies": attached, **continuation}


def create_policy(actor: Actor, given: Parameters) -> Result:
    policy = policies.create(
        actor,
        given["PolicyName"],
        given["PolicyDocument"],
        path=given.get("Path", "/"),
        description=given.get("Description", ""),
        tags=given.tags(),
    )
    return {"Policy": _policy(policy, 0)}


def get_policy(actor: Actor, given: Parameters) -> Result:
    policy = policies.find(actor, given["PolicyArn"], "GetPolicy")
    return {"Policy": _policy(policy, _attachments(actor)[policy.arn])}


def list_policies(actor: Actor, given: Parameters) -> Result:
    own = entities.listing(actor, ManagedPolicy, given.get("PathPrefix", "/"))
    scope, counts = given.choice("Scope", "All", "AWS", "Local"), _attachments(actor)
    arns = [] if scope == "Local" else _below(given, list(BUILT_IN))
    arns += [] if scope == "AWS" else [policy.arn for policy in own.defer("versions")]
    if given.flag("OnlyAttached"):
        arns = [arn for arn in arns if counts[arn]]
    arns, continuation = shapes.page(given, arns, str)
    names = [arn.rpartition("/")[2] for arn in arns]
    known = BUILT_IN | {policy.arn: policy for policy in own.filter(name__in=names)}
    listed = [_policy(known[arn], counts[arn]) for arn in arns if arn in known]
    return {"Policies": listed, **continuation}


def delete_policy(actor: Actor, given: Parameters) -> None:
    policies.delete(actor, given["PolicyArn"])


def tag_policy(actor: Actor, given: Parameters) -> None:
    policies.tag(actor, given["PolicyArn"], given.tags())


def untag_policy(actor: Actor, given: Parameters) -> None:
    policies.untag(actor, given["PolicyArn"], given.members("TagKeys"))


def create_version(actor: Actor, given: Parameters) -> Result:
    arn, text = given["PolicyArn"], given["PolicyDocument"]
    policy = policies.add_version(actor, arn, text, is_default=given.flag("SetAsDefault"))
    return {"PolicyVersion": _version(policy, f"v{policy.last_version}")}


def get_version(actor: Actor, given: Parameters) -> Result:
    policy, version_id = (
        policies.find(actor, given["PolicyArn"], "GetPolicyVersion"),
        given["VersionId"],
    )
    text = shapes.document(policies.version(policy, version_id)["document"])
    return {"PolicyVersion": _version(policy, version_id) | {"Document": text}}


def list_versions(actor: Actor, given: Parameters) -> Result:
    policy = policies.find(actor, given["PolicyArn"], "ListPolicyVersions")
    # The key puts the newest version first.
    ids, continuation = shapes.page(given, policy.versions, lambda one: str(10**10 - int(one[1:])))
    return {"Versions": [_version(policy, one) for one in ids], **continuation}


def set_default_version(actor: Actor, given: Parameters) -> None:
    policies.set_default_version(actor, given["PolicyArn"], given["VersionId"])


def delete_version(actor: Actor, given: Parameters) -> None:
    policies.delete_version(actor, given["PolicyArn"], given["VersionId"])


def list_entities(actor: Actor, given: Parameters) -> Result:
    policy = policies.find(actor, given["PolicyArn"], "ListEntitiesForPolicy")
    kind = given.choice("EntityFilter", "", *map(noun, HOLDERS))
    found = [
        (noun(model), name, str(entity_id))
        for model in HOLDERS
        if kind in ("", noun(model))
        for name, entity_id in policies.holders(actor.tenant, model, policy.arn)
        .filter(path__startswith=given.get("PathPrefix", "/"))
        .values_list("name", "id")
    ]
    found, continuation = shapes.page(given, found, "/".join)
    lists: dict[str, Any] = {f"Policy{noun(model)}s": [] for model in HOLDERS}
    for kind, name, entity_id in found:
        lists[f"Policy{kind}s"].append({f"{kind}Name": name, f"{kind}Id": entity_id})
    return lists | continuation


def _below(given: Parameters, arns: list[str]) -> list[str]:
    prefix = given.get("PathPrefix", "/")
    return [arn for arn in arns if arn.partition(":policy")[2].startswith(prefix)]


def _attachments(actor: Actor) -> Counter[str]:
    return Counter(
        arn
        for model in HOLDERS
        for arns in entities.rows(actor.tenant, model).values_list("attached_policies", flat=True)
        for arn in arns
    )


def _policy(policy: ManagedPolicy, attachments: int) -> dict[str, Any]:
    return {
        "PolicyName": policy.name,
        "PolicyId": str(policy.id),
        "Arn": policy.arn,
        "Path": policy.path,
        "DefaultVersionId": policy.default_version,
        "AttachmentCount": attachments,
        "IsAttachable": True,
        "Description": policy.description or None,
        "CreateDate": policy.created,
        "UpdateDate": max(_version(policy, one)["CreateDate"] for one in policy.versions),
        "Tags": shapes.tags(policy.tags) or None,
    }


def _version(policy: ManagedPolicy, version_id: str) -> dict[str, Any]:
    return {
        "VersionId": version_id,
        "IsDefaultVersion": version_id == policy.default_version,
        "CreateDate": datetime.fromisoformat(policy.versions[version_id]["created"]),
    }


_OF_HOLDERS = {
    "Put{}Policy": put_inline,
    "Get{}Policy": get_inline,
    "List{}Policies": list_inline,
    "Delete{}Policy": delete_inline,
    "Attach{}Policy": attach,
    "Detach{}Policy": detach,
    "ListAttached{}Policies": list_attached,
}
ACTIONS: dict[str, Action] = {
    **{
        name.format(noun(model)): partial(action, model)
        for name, action in _OF_HOLDERS.items()
        for model in HOLDERS
    },
    "CreatePolicy": create_policy,
    "GetPolicy": get_policy,
    "ListPolicies": list_policies,
    "DeletePolicy": delete_policy,
    "TagPolicy": tag_policy,
    "UntagPolicy": untag_policy,
    "CreatePolicyVersion": create_version,
    "GetPolicyVersion": get_version,
    "ListPolicyVersions": list_versions,
    "SetDefaultPolicyVersion": set_default_version,
    "DeletePolicyVersion": delete_version,
    "ListEntitiesForPolicy": list_entities,
}
