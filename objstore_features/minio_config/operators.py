"""Which access keys may configure the whole store."""

from __future__ import annotations

import hmac

from django.db.models import Q

from objstore_core.base.config import config
from objstore_core.base.errors import AccessDenied
from objstore_core.tenants.credentials import ROTATE
from objstore_core.tenants.iam.actors import Actor
from objstore_core.tenants.models import AccessKey, Audit
from objstore_core.tenants.principal import Caller

# The audit log's names for a start, a command and a file, all of which need access to a host.
_HOST_ACTORS = ("make run", "command line", "apply")


def require(actor: Actor) -> None:
    """Raise unless the caller has a root key of the first tenant that was issued on a host.

    Not every root key will do, because the tenant's administrators can issue those.
    """
    caller = actor.caller
    if caller is None or actor.tenant.name != config().cluster.tenant or not _is_operators(caller):
        raise AccessDenied(
            "Only the operator configures the store. Use the store's root key, or another that"
            " `objstore key create` has issued to the first tenant's root."
        )


def _is_operators(caller: Caller) -> bool:
    key = AccessKey.objects.filter(pk=caller.key_id, service_account=None).first()
    if key is None or not caller.is_unrestricted or caller.expires_at is not None:
        return False
    if hmac.compare_digest(caller.secret.encode(), config().cluster.secret_key.encode()):
        return True
    origins = (
        Q(action__in=("key.create", "key.replace_secret", "key.delete"), subject=caller.key_id)
        | Q(action="tenant.create", detail__key=caller.key_id)
        | Q(action=ROTATE, detail__successor=caller.key_id)
    )
    # Another cell may have given the id to a new key, and this cell's log would not show that.
    origin = Audit.objects.filter(origins, at__gte=key.created).order_by("id").last()
    return origin is not None and origin.action != "key.delete" and origin.actor in _HOST_ACTORS
