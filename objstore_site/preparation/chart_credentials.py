"""Applies a changed root key or admin password where no home remembers them, as under Helm.

The audit log has what was given last. An unchanged value must not bring back a key that an operator
has deleted, or a password that was replaced in the dashboard.
"""

from __future__ import annotations

from django.contrib.auth.models import User
from django.core.management.base import CommandError
from django.db import transaction
from django.db.models import F
from django.utils.crypto import salted_hmac

from objstore_core.base.config import Config
from objstore_core.tenants import audit
from objstore_core.tenants.models import AccessKey, Audit, Tenant
from objstore_features.namespace.models import Namespace
from objstore_site.hosts.first_credentials import ACTOR, ADMIN, first_key

_ACTION, _SUBJECT = "cluster.set_credentials", "chart"


@transaction.atomic
def apply(current: Config) -> list[str]:
    """Returns lines for the operator."""
    if Namespace.objects.exclude(directory=F("cell")).exists():
        return ["Only the directory cell applies the root key and the admin's password."]
    entry = Audit.objects.filter(action=_ACTION, subject=_SUBJECT).last()
    last = entry.detail if entry else {}
    applied = dict(last)
    lines = _apply_key(current, applied) + _apply_password(current, applied)
    if applied != last:
        audit.record(ACTOR, _ACTION, _SUBJECT, tenant_id=None, **applied)
    return lines


def _apply_key(current: Config, applied: dict[str, str]) -> list[str]:
    given = current.cluster
    if not (given.access_key or given.secret_key):
        return []
    if (tenant := Tenant.objects.filter(name=given.tenant).first()) is None:
        return [f"The root key was not applied, because there is no tenant {given.tenant}."]
    creation = Audit.objects.filter(action="tenant.create", subject=tenant.account_id).last()
    former = applied.get("access_key") or (creation.detail.get("key", "") if creation else "")
    wanted = given.access_key or former
    secrets = AccessKey.objects.filter(pk=wanted).values_list("secret", flat=True)
    # Earlier charts recorded nothing, so the value may be older than the deletion of its key.
    deletions = Audit.objects.filter(action="key.delete", subject=wanted)
    is_old = wanted == former or ("access_key" not in applied and deletions.exists())
    if (secret := secrets.first()) is None and is_old:
        return [f"The root key {wanted} was deleted, and stays so. Give another to replace it."]
    served, _ = first_key(current, {"access_key": former, "given_access_key": former})
    if served != wanted and secrets.first() != secret:
        raise CommandError(
            f"The root key {wanted} is rotated, disabled or expired, so a new secret would replace"
            " nothing. Change OBJSTORE_ROOT_ACCESS_KEY too."
        )
    applied["access_key"] = wanted
    return [f"The root key {wanted} replaces {former}."] if former not in ("", wanted) else []


def _apply_password(current: Config, applied: dict[str, str]) -> list[str]:
    given, name = current.cluster.admin_password, current.cluster.admin_user or ADMIN
    secret, former = current.console.secret_key_file.read_text(), applied.get("fingerprint")
    applied["fingerprint"] = salted_hmac(_ACTION, given, secret, algorithm="sha256").hexdigest()
    if not given:
        return []
    if (user := User.objects.filter(username=name).first()) is None:
        return [f"The admin's password was not applied, because there is no log-in {name}."]
    if user.check_password(given):
        return []
    changes = Audit.objects.filter(action="console_account.password", subject=name)
    if former is None and not changes.exists():
        raise CommandError(
            f"The password of {name} is not the given one, and the earlier chart did not record"
            " which of them is newer. Upgrade once without OBJSTORE_ADMIN_PASSWORD, which keeps the"
            " present password. A value that you give afterwards replaces it."
        )
    if former in (None, applied["fingerprint"]):
        return [f"The password of {name} is not the given one. Change the value to apply it."]
    user.set_password(given)
    user.save(update_fields=["password"])
    return [f"The password of {name} was replaced."]
