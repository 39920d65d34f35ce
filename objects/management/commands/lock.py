"""`manage.py lock show|retain|release|hold|unhold`."""

from __future__ import annotations

from typing import Any

from django.core.management.base import CommandError

from buckets.configuration.object_lock import MODES
from objects import blocking
from objects.access import authorization
from objects.access.requester import system
from objects.metadata.found import Found
from objects.services.versions import locking as service
from objects.values.lock_state import UNLOCKED, Lock, future_date, parse_date
from objstore_core.base.errors import NoSuchBucket
from objstore_core.base.names import check_key
from objstore_core.django_helpers.commands import Answer, NounCommand, Options
from objstore_core.tenants.principal import SYSTEM


class Command(NounCommand):
    help = "Show and change the retention and legal hold of an object's version."

    def verbs(self) -> None:
        show = self.verb("show", self.show, "Show a version's lock.")
        retain = self.verb("retain", self.retain, "Set or extend a retention.")
        release = self.verb("release", self.retain, "Remove a governance retention.")
        hold = self.verb("hold", self.hold, "Place a legal hold.")
        unhold = self.verb("unhold", self.hold, "Remove a legal hold.")
        for verb in (show, retain, release, hold, unhold):
            verb.add_argument("bucket", metavar="BUCKET", help="The bucket's name.")
            verb.add_argument("key", metavar="KEY", help="The object's key.")
            verb.add_argument("--version-id", help="A version other than the current one.")
        retain.add_argument(
            "--mode",
            required=True,
            choices=MODES,
            type=str.upper,
            help="Governance retention can be bypassed; nobody can shorten compliance retention.",
        )
        retain.add_argument(
            "--until", required=True, help="When retention ends: a date or time in ISO 8601; UTC."
        )
        for verb in (retain, release):
            verb.add_argument(
                "--bypass-governance", action="store_true", help="Allow weakening the retention."
            )

    def show(self, options: Options) -> Answer:
        return _described(options, options["version_id"])

    def retain(self, options: Options) -> Answer:
        lock = UNLOCKED
        if options["verb"] == "retain":
            if (until := parse_date(options["until"])) is None:
                raise CommandError("--until is a date such as 2030-01-31, or a time in ISO 8601.")
            lock = Lock(options["mode"], future_date(until))
        bypass = options["bypass_governance"]
        changed = blocking.call(
            service.set_retention, system(), *_named(options), lock, bypass_governance=bypass
        )
        return _described(options, changed.version.wire_id)

    def hold(self, options: Options) -> Answer:
        on = options["verb"] == "hold"
        changed = blocking.call(service.set_legal_hold, system(), *_named(options), on)
        return _described(options, changed.version.wire_id)


def _named(options: Options) -> tuple[str, str, str | None]:
    _find(options, options["version_id"])  # for its advice to operators
    return options["bucket"], options["key"], options["version_id"]


def _find(options: Options, version_id: str | None) -> Found:
    bucket, key = options["bucket"], check_key(options["key"])
    found = blocking.call(authorization.look_up, SYSTEM.key_id, bucket, key, version_id)
    if found.bucket is None:
        raise NoSuchBucket(f"There is no bucket {bucket}.")
    if not found.bucket.object_lock:
        raise CommandError(f"Enable object lock first: objstore bucket set {bucket} --object-lock")
    if found.version is None or found.version.is_marker:
        raise CommandError("There is no such object or version. Delete markers have no lock.")
    return found


def _described(options: Options, version_id: str | None) -> dict[str, Any]:
    version = _find(options, version_id).version
    assert version is not None
    return {
        "bucket": options["bucket"],
        "key": options["key"],
        "version_id": version.wire_id,
        "mode": version.lock.mode,
        "retain_until": version.lock.until,
        "legal_hold": bool(version.lock.hold),
    }
