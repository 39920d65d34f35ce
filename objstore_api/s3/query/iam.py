"""The actions of IAM on users, groups, roles, access keys, OIDC providers and tags."""

from __future__ import annotations

from functools import partial
from typing import Any

from objstore_api.s3.query import shapes
from objstore_api.s3.query.shapes import Action
from objstore_api.s3.query.wire import Parameters, Result
from objstore_core.tenants.iam import entities, keys, limits, permissions, policies, providers
from objstore_core.tenants.iam.actors import Actor
from objstore_core.tenants.iam.entities import HOLDERS, Entity, Holder, noun
from objstore_core.tenants.iam.models import IamGroup, IamRole, ManagedPolicy, OidcProvider

# This layer does not import `objstore_core.tenants.models`.
User = HOLDERS[0]
_PROVIDER = noun(OidcProvider)


def create(model: type[Holder], actor: Actor, given: Parameters) -> Result:
    fields: dict[str, Any] = {"path": given.get("Path", "/")}
    if model is not IamGroup:
        fields["tags"] = given.tags()
    if model is IamRole:
        fields |= {"trust_policy": given["AssumeRolePolicyDocument"], **_role_fields(given)}
    return shapes.details(entities.create(actor, model, given[f"{noun(model)}Name"], **fields))


def list_all(model: type[Holder], actor: Actor, given: Parameters) -> Result:
    found = entities.listing(actor, model, given.get("PathPrefix", "/"))
    return shapes.page_of_rows(given, f"{noun(model)}s", found)


def delete(model: type[Entity], actor: Actor, given: Parameters) -> None:
    entities.delete(actor, model, _name(model, actor, given))


def rename(model: type[Holder], actor: Actor, given: Parameters) -> None:
    kind = noun(model)
    wanted = {"name": given.get(f"New{kind}Name"), "path": given.get("NewPath")}
    changes = {field: value for field, value in wanted.items() if value is not None}
    entities.update(actor, model, given[f"{kind}Name"], f"Update{kind}", **changes)


def get_user(actor: Actor, given: Parameters) -> Result:
    return shapes.details(keys.find_user(actor, given.get("UserName"), "GetUser"))


def get_group(actor: Actor, given: Parameters) -> Result:
    group = entities.find(actor, IamGroup, given["GroupName"], "GetGroup")
    return shapes.details(group) | shapes.page_of_rows(given, "Users", entities.members(group))


def add_user_to_group(actor: Actor, given: Parameters) -> None:
    permissions.add_member(actor, given["GroupName"], given["UserName"])


def remove_user_from_group(actor: Actor, given: Parameters) -> None:
    permissions.remove_member(actor, given["GroupName"], given["UserName"])


def list_groups_for_user(actor: Actor, given: Parameters) -> Result:
    user = entities.find(actor, User, given["UserName"], "ListGroupsForUser")
    groups = entities.rows(actor.tenant, IamGroup).filter(memberships__user=user)
    return shapes.page_of_rows(given, "Groups", groups)


def get_role(actor: Actor, given: Parameters) -> Result:
    return shapes.details(entities.find(actor, IamRole, given["RoleName"], "GetRole"))


def update_role(actor: Actor, given: Parameters) -> Result:
    entities.update(actor, IamRole, given["RoleName"], "UpdateRole", **_role_fields(given))
    return {}


def update_role_description(actor: Actor, given: Parameters) -> Result:
    name, text = given["RoleName"], given["Description"]
    role = entities.update(actor, IamRole, name, "UpdateRoleDescription", description=text)
    return shapes.details(role)


def update_assume_role_policy(actor: Actor, given: Parameters) -> None:
    name, text = given["RoleName"], given["PolicyDocument"]
    entities.update(actor, IamRole, name, "UpdateAssumeRolePolicy", trust_policy=text)


def create_access_key(actor: Actor, given: Parameters) -> Result:
    key, secret = keys.create(actor, given.get("UserName"))
    return {"AccessKey": _key(key) | {"SecretAccessKey": secret}}


def list_access_keys(actor: Actor, given: Parameters) -> Result:
    user = keys.find_user(actor, given.get("UserName"), "ListAccessKeys")
    found, continuation = shapes.page(given, user.keys.all(), str)
    return {"AccessKeyMetadata": [_key(key) for key in found], **continuation}


def update_access_key(actor: Actor, given: Parameters) -> None:
    given.choice("Status", "Active", "Inactive")
    keys.enable(actor, given.get("UserName"), given["AccessKeyId"], given["Status"] == "Active")


def delete_access_key(actor: Actor, given: Parameters) -> None:
    keys.delete(actor, given.get("UserName"), given["AccessKeyId"])


def create_provider(actor: Actor, given: Parameters) -> Result:
    client_ids, thumbprints = given.members("ClientIDList"), given.members("ThumbprintList")
    provider = providers.create(actor, given["Url"], client_ids, thumbprints, given.tags())
    return {f"{_PROVIDER}Arn": provider.arn, "Tags": shapes.tags(provider.tags)}


def get_provider(actor: Actor, given: Parameters) -> Result:
    provider = entities.find(actor, OidcProvider, _provider(actor, given), f"Get{_PROVIDER}")
    return {
        "Url": provider.url.removeprefix("https://"),
        "ClientIDList": provider.client_ids,
        "ThumbprintList": provider.thumbprints,
        "CreateDate": provider.created,
        "Tags": shapes.tags(provider.tags),
    }


def list_providers(actor: Actor, given: Parameters) -> Result:
    found = entities.listing(actor, OidcProvider).order_by("name")
    return {f"{_PROVIDER}List": [{"Arn": provider.arn} for provider in found]}


def set_client_id(is_allowed: bool, actor: Actor, given: Parameters) -> None:
    name = _provider(actor, given)
    providers.set_client_id(actor, name, given["ClientID"], is_allowed=is_allowed)


def update_thumbprints(actor: Actor, given: Parameters) -> None:
    providers.set_thumbprints(actor, _provider(actor, given), given.members("ThumbprintList"))


def tag(model: type[Entity], actor: Actor, given: Parameters) -> None:
    entities.tag(actor, model, _name(model, actor, given), given.tags())


def untag(model: type[Entity], actor: Actor, given: Parameters) -> None:
    entities.untag(actor, model, _name(model, actor, given), given.members("TagKeys"))


def list_tags(model: type[Entity], actor: Actor, given: Parameters) -> Result:
    operation = f"List{noun(model)}Tags"
    entity: Any
    if model is ManagedPolicy:
        entity = policies.find(actor, given["PolicyArn"], operation)
    else:
        entity = entities.find(actor, model, _name(model, actor, given), operation)
    found, continuation = shapes.page(given, shapes.tags(entity.tags), lambda one: one["Key"])
    return {"Tags": found, **continuation}


def get_account_summary(actor: Actor, given: Parameters) -> Result:
    tenant = entities.find_account(actor, "GetAccountSummary")
    summary = {
        "AccessKeysPerUserQuota": limits.KEYS_PER_USER,
        "GroupsPerUserQuota": limits.GROUPS_PER_USER,
        "VersionsPerPolicyQuota": limits.POLICY_VERSIONS,
        "Providers": entities.rows(tenant, OidcProvider).count(),
        **{f"AttachedPoliciesPer{noun(one)}Quota": limits.ATTACHED_POLICIES for one in HOLDERS},
    }
    counted: dict[str, type[Entity]] = {f"{noun(model)}s": model for model in HOLDERS}
    for plural, model in (counted | {"Policies": ManagedPolicy}).items():
        summary[plural] = entities.rows(tenant, model).count()
        summary[f"{plural}Quota"] = limits.PER_TENANT[model.KIND]
    return {"SummaryMap": [{"key": key, "value": value} for key, value in summary.items()]}


def _name(model: type[Entity], actor: Actor, given: Parameters) -> str:
    return _provider(actor, given) if model is OidcProvider else given[f"{noun(model)}Name"]


def _provider(actor: Actor, given: Parameters) -> str:
    return providers.name_of_arn(actor, given[f"{_PROVIDER}Arn"])


def _role_fields(given: Parameters) -> dict[str, Any]:
    fields = {
        "description": given.get("Description"),
        "max_session_s": given.integer("MaxSessionDuration"),
    }
    return {name: value for name, value in fields.items() if value is not None}


def _key(key: Any) -> dict[str, Any]:
    return {
        "UserName": key.user.name,
        "AccessKeyId": key.id,
        "Status": "Active" if key.enabled else "Inactive",
        "CreateDate": key.created,
    }


_TAGGED: tuple[type[Entity], ...] = (User, IamRole, OidcProvider)
ACTIONS: dict[str, Action] = {
    **{f"Create{noun(model)}": partial(create, model) for model in HOLDERS},
    **{f"List{noun(model)}s": partial(list_all, model) for model in HOLDERS},
    **{f"Delete{noun(model)}": partial(delete, model) for model in HOLDERS},
    **{f"Tag{noun(model)}": partial(tag, model) for model in _TAGGED},
    **{f"Untag{noun(model)}": partial(untag, model) for model in _TAGGED},
    **{f"List{noun(model)}Tags": partial(list_tags, model) for model in _TAGGED},
    "ListPolicyTags": partial(list_tags, ManagedPolicy),
    "GetUser": get_user,
    "UpdateUser": partial(rename, User),
    "GetGroup": get_group,
    "UpdateGroup": partial(rename, IamGroup),
    "AddUserToGroup": add_user_to_group,
    "RemoveUserFromGroup": remove_user_from_group,
    "ListGroupsForUser": list_groups_for_user,
    "GetRole": get_role,
    "UpdateRole": update_role,
    "UpdateRoleDescription": update_role_description,
    "UpdateAssumeRolePolicy": update_assume_role_policy,
    "CreateAccessKey": create_access_key,
    "ListAccessKeys": list_access_keys,
    "UpdateAccessKey": update_access_key,
    "DeleteAccessKey": delete_access_key,
    f"Create{_PROVIDER}": create_provider,
    f"Get{_PROVIDER}": get_provider,
    f"List{_PROVIDER}s": list_providers,
    f"Delete{_PROVIDER}": partial(delete, OidcProvider),
    f"AddClientIDTo{_PROVIDER}": partial(set_client_id, True),
    f"RemoveClientIDFrom{_PROVIDER}": partial(set_client_id, False),
    f"Update{_PROVIDER}Thumbprint": update_thumbprints,
    "GetAccountSummary": get_account_summary,
}
