"""The check of `objstore doctor` for stored policies that would be refused today."""

from __future__ import annotations

import json
from collections.abc import Iterator

from buckets.configuration.access import BucketPolicy
from buckets.models import BucketDocument
from objstore_core.base import clock
from objstore_core.base.config import Config
from objstore_core.tenants.iam.models import (
    IamGroup,
    IamRole,
    IamSession,
    ManagedPolicy,
    ServiceAccount,
)
from objstore_core.tenants.models import AccountUser
from objstore_core.tenants.policy import variables
from objstore_site.system.findings import Finding

FIX = "Correct the policy and save it again. Until then, the statement has its strictest meaning."


def check(config: Config) -> Iterator[Finding]:
    """Name each policy with a variable or log-in key that cannot be evaluated."""
    for documents in (_of_identities(), _of_others()):
        for label, text in documents:
            for problem in dict.fromkeys(variables.problems(json.loads(text))):
                yield Finding(f"The {label}, {problem}.", FIX)


def _of_identities() -> Iterator[tuple[str, str]]:
    for model in (AccountUser, IamGroup, IamRole):
        for holder in model.objects.select_related("tenant").iterator():
            label = f"{holder.KIND} {holder.tenant.name}/{holder.name}"
            for name, text in holder.inline_policies.items():
                yield f"inline policy {name} of the {label}", text
            if isinstance(holder, AccountUser):
                yield f"policy of the {label}", json.dumps(holder.policy)
            elif isinstance(holder, IamRole):
                yield f"trust policy of the {label}", holder.trust_policy


def _of_others() -> Iterator[tuple[str, str]]:
    for policy in ManagedPolicy.objects.select_related("tenant").iterator():
        text = policy.versions[policy.default_version]["document"]
        yield f"policy {policy.tenant.name}/{policy.name}", text
    for account in ServiceAccount.objects.exclude(policy="").iterator():
        yield f"policy of the key {account.key_id}", account.policy
    sessions = IamSession.objects.filter(expires_at__gt=clock.now()).exclude(policy="")
    for session in sessions.iterator():
        yield f"policy of the session {session.id}", session.policy
    rows = BucketDocument.objects.filter(kind=BucketPolicy.KIND)
    for name, text in rows.values_list("bucket__name", "body").iterator():
        yield f"policy of the bucket {name}", text
