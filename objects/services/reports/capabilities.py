"""What a caller could be allowed to do, so that a page can hide the rest. It grants nothing."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from objects.access import authorization
from objects.access.evaluator import allows_everything, evaluate
from objects.access.parameters import NO_PARAMETERS
from objects.access.requester import Requester
from objects.metadata.found import Found
from objects.services.reports.simulation import operation_of
from objects.store import Store
from objstore_core.tenants.policy.patterns import VARIABLE
from objstore_core.tenants.principal import Caller


@dataclass(frozen=True)
class Capabilities:
    """Answers for one caller and bucket. A condition on a request's parameters may hold."""

    found: Found
    who: Requester

    def may(self, action: str, key: str | None = None) -> bool:
        """A key that is empty or ends with a slash stands for any key in that folder."""
        if allows_everything(self.found) or self._allows(action, key):
            return True
        if key is None or key.rpartition("/")[2]:
            return False
        return any(self._allows(action, one) for one in self._keys_in_policies(action, key))

    def may_create_buckets(self) -> bool:
        """Whether some name could be allowed."""
        caller = self.found.caller
        return caller is not None and (
            caller.is_root
            or any(one.decision.allowed for one in caller.policy.statements_for("s3:CreateBucket"))
        )

    def _allows(self, action: str, key: str | None) -> bool:
        operation = operation_of(action)
        request = authorization.request_for(self.found, self.who, operation, key, NO_PARAMETERS)
        request.action, request.is_preliminary = action, True
        return evaluate(request).allowed

    def _keys_in_policies(self, action: str, folder: str) -> Iterator[str]:
        """Keys in the folder that fit the resources of the statements, such as `*.jpg`."""
        caller, bucket = self.found.caller, self.found.bucket
        if caller is None or bucket is None:
            return
        for policy in filter(None, (caller.policy, bucket.configuration.policy)):
            for statement in policy.statements_for(action):
                written = statement.decision.statement or {}
                named = written.get("Resource") or written.get("NotResource", [])
                for resource in [named] if isinstance(named, str) else named:
                    key = _expanded(resource, caller).partition("/")[2]
                    yield key if key.startswith(folder) else folder + key.rpartition("*")[2]


async def capabilities(store: Store, who: Requester, bucket: str | None) -> Capabilities:
    """Look up the caller and the bucket once, for any number of questions."""
    return Capabilities(await authorization.find(store, who, bucket), who)


def _expanded(resource: str, caller: Caller) -> str:
    keys = caller.condition_keys
    return VARIABLE.sub(lambda found: (keys.get(found[1].lower()) or [found[0]])[0], resource)
