"""Takes into a home the changes of a bucket's settings that only another copy has.

That copy is a former home whose last changes were never sent, or a standby whose home has gone back
in time. A setting that both sides changed stays as the home has it, with the other's denials, and
the conflict is reported.
"""

from __future__ import annotations

import hashlib
from typing import Any

import orjson

from buckets.configuration.mfa_delete import MfaDelete
from buckets.configuration.replication import ReplicationConfiguration
from buckets.models import DOCUMENT_KINDS, Bucket, TempUrlKey
from objstore_core.base import conflict_rules
from objstore_core.base.errors import OperationAborted
from objstore_core.django_helpers import statements
from objstore_core.kms.models import KmsKey
from objstore_core.tenants.models import Audit
from objstore_features.namespace import notices
from objstore_features.namespace.directory import arns
from objstore_features.namespace.mirror import roles, settings
from objstore_features.namespace.mirror.settings import Settings
from objstore_features.namespace.models import Holding
from objstore_features.namespace.transport.calls import operation

_LIMITS = ("quota_bytes", "quota_objects", "rate_limit")
_TEMP_URL_KEYS = "temp_url_keys"


def digests(exported: Settings) -> dict[str, str]:
    """Of each setting, by its name."""
    return {name: _digest(value) for name, value in _by_name(exported).items()}


@operation
def merge_settings(
    cell: str, theirs: Settings, sent: dict[str, str] | None, received: dict[str, Any] | None
) -> None:
    """A former home gives the digests of what it had `sent`. A standby says what it `received`."""
    with roles.locked(theirs["bucket"]["id"]) as (bucket, role):
        if role != roles.HOME:
            raise OperationAborted("The bucket is not writable in that cell now.")
        if theirs.get("principals"):
            documents = theirs["documents"]
            documents["policy"] = arns.translate(documents["policy"], theirs["principals"])
        exported = settings.export(bucket)
        exported["changed"] = _deletions(bucket) | exported["changed"]
        own, other = _by_name(exported), _by_name(theirs)
        for name in sorted(own.keys() | other.keys()):
            if _digest(own.get(name)) == _digest(other.get(name)):
                continue
            if received is not None:
                is_news, is_free = True, _is_newer(name, received, exported)
            else:
                base = (sent or {}).get(name, _digest(None))
                is_news = sent is not None and _digest(other.get(name)) != base
                is_free = _digest(own.get(name)) == base
            if is_news and not (is_free and _take(bucket, name, other.get(name))):
                # What a standby has is the home's own earlier state, unless the home went back.
                is_lost = received is None or _is_unknown(bucket, name, other.get(name))
                _keep_own(bucket, cell, name, own.get(name), other.get(name) if is_lost else None)
            elif received is not None and name not in exported["changed"]:
                # Without a time, a change that this cell made after its return looks the same.
                _report(bucket, f"The setting {name} was taken back from {cell}. Review it.")
        if theirs["bucket"]["object_lock"] and not bucket.object_lock:
            Bucket.objects.filter(pk=bucket.pk).update(object_lock=True, versioning="Enabled")
        for key in KmsKey.objects.filter(name__in=theirs.get("disabled_keys", ()), enabled=True):
            _report(bucket, f"The KMS key {key} is disabled in {cell}, but enabled here.")
        settings.resume(bucket)
        settings.queue_deletes(bucket, theirs["replication_deletes"], theirs.get("deleted_copies"))


def _keep_own(bucket: Bucket, cell: str, name: str, own: Any, loser: Any) -> None:
    if body := conflict_rules.restricted_document(name, own, loser):
        settings.put_document(bucket, name, body)
    denials = f" It also has the denials of {cell} now." if body else ""
    _report(bucket, f"The setting {name} differed in {cell}, and this cell's stays.{denials}")


def _is_unknown(bucket: Bucket, name: str, value: Any) -> bool:
    """Whether this home has no record of having sent that value."""
    return (Holding.objects.get(pk=bucket.pk).sent_settings or {}).get(name) != _digest(value)


def _by_name(exported: Settings) -> dict[str, Any]:
    keys = sorted(str(key["id"]) for key in exported[_TEMP_URL_KEYS])
    found = exported["documents"] | exported["dormant"] | {_TEMP_URL_KEYS: keys or None}
    if reports := found.get(settings.INVENTORY):
        found[settings.INVENTORY] = {one["name"]: one["settings"] for one in reports}
    return dict(found | {name: exported["bucket"][name] for name in _LIMITS})


def _digest(value: Any) -> str:
    encoded = orjson.dumps(value, option=orjson.OPT_SORT_KEYS)
    return hashlib.blake2b(encoded, digest_size=8).hexdigest()


def _deletions(bucket: Bucket) -> dict[str, float]:
    """When each kind of setting was last deleted here. Only the audit log records that."""
    entries = Audit.objects.filter(subject=bucket.name, action="bucket.document.delete")
    return {one.detail["kind"]: one.at.timestamp() for one in entries.order_by("at")}


def _is_newer(name: str, received: dict[str, Any], own: Settings) -> bool:
    """Both the times and the revisions are this cell's own, from before and after it went back."""
    theirs, ours = (received.get("changed") or {}).get(name), own["changed"].get(name)
    if theirs and ours:
        return bool(theirs > ours)
    # After a rollback, this cell issues lower revisions again.
    if ours and ours > (received.get("at") or ours):
        return False
    return bool((received.get("revision") or 0) > own["revision"])


def _take(bucket: Bucket, name: str, value: Any) -> bool:
    """False for a setting that only its owner can change here."""
    if name in _LIMITS:
        Bucket.objects.filter(pk=bucket.pk).update(**{name: value})
    elif name == _TEMP_URL_KEYS:
        keys = TempUrlKey.objects.filter(bucket=bucket)
        keys.exclude(id__in=value or ()).delete()
        return keys.count() == len(value or ())
    elif name == ReplicationConfiguration.KIND or name not in DOCUMENT_KINDS:
        return False
    elif name in settings.DORMANT_KINDS:
        holding = Holding.objects.get(pk=bucket.pk)
        holding.dormant.pop(name, None)
        holding.dormant |= {} if value is None else {name: value}
        holding.save(update_fields=["dormant"])
        bucket.documents.filter(kind=name).delete()
    elif value is None:
        bucket.documents.filter(kind=name).delete()
    else:
        settings.put_document(bucket, name, value)
        if name == MfaDelete.KIND:
            statements.one("SELECT mfa_enable_versioning(%s)", bucket.id)
    return True


def _report(bucket: Bucket, text: str) -> None:
    epoch = Holding.objects.get(pk=bucket.pk).epoch
    notices.add(notices.Kind.CONFLICT, bucket.name, f"{bucket.name}: {text}", epoch)
