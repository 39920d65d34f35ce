"""The Deny statements of a bucket also apply to the objects of its Swift segment container.

Its grants do not: access to a manifest gives no access to the segments. Pure.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from buckets.manifest_bucket import ManifestBucket
from objects.access.request import AccessRequest
from objstore_core.tenants.policy.parser import ARN_PREFIX
from objstore_core.tenants.policy.statements import EVERYONE, Decision

_LISTINGS = ("s3:ListBucket", "s3:ListBucketVersions", "s3:ListBucketMultipartUploads")


def inherited_denial(request: AccessRequest, parent: ManifestBucket) -> Decision | None:
    """The statement that would deny this request for the large object, if there is one."""
    policy, caller = parent.configuration.policy, request.caller
    if policy is None or (request.key is None and request.action not in _LISTINGS):
        return None

    def values(key: str) -> Sequence[str]:
        return request.values_in(parent.configuration, key)

    for statement in policy.statements_for(request.action):
        if statement.decision.allowed:
            break
        names: tuple[str, ...] = (EVERYONE,)
        if caller is not None:
            is_personal = statement.not_principal and not caller.is_root
            names = caller.own_names if is_personal else caller.names
        applies = (statement.applies(one, values, names) for one in _resources(parent, request.key))
        # NotResource exempts a segment if it exempts any object that this could belong to.
        if all(applies) if statement.not_resource else any(applies):
            reason = f"{statement.decision.reason} It is inherited from the bucket {parent.name}."
            return statement.decision._replace(reason=reason)
    return None


def _resources(parent: ManifestBucket, key: str | None) -> Iterator[str]:
    """Clients name a segment `OBJECT/...`, so it may belong to any key that ends before a slash."""
    if key is None:
        yield ARN_PREFIX + parent.name
    while key:
        yield f"{ARN_PREFIX}{parent.name}/{key}"
        key = key.rpartition("/")[0]
