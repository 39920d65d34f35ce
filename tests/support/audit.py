"""Audited buckets of the in-process store, and what their trails hold."""

import json

from buckets import control
from objects.models import Version
from objstore_features.audit.models import Record, Trail
from tests.support.commands import run
from tests.support.work import perform
from workers.handlers.notifications.audit import audit

LOCK = {"enabled": True, "mode": "GOVERNANCE", "days": 1}


def new_vault(api):
    vault = api.new_bucket("Enabled")
    api.put(f"buckets/{vault}/object-lock", LOCK, expect=200)
    return vault


def enable(api, bucket, *options):
    """Returns the target bucket."""
    run("audit", "enable", bucket, vault := new_vault(api), *options)
    return vault


def waiting(bucket, *fields, type=None):
    """Those fields of the records that are committed, but not delivered."""
    rows = Record.objects.filter(trail__name=bucket).order_by("position")
    records = [json.loads(row.body) for row in rows]
    return [tuple(one[name] for name in fields) for one in records if type in (None, one["type"])]


def deliver(bucket):
    for trail in Trail.objects.filter(name=bucket):
        perform(audit, trail.id)


def files(vault):
    return list(Version.objects.filter(bucket_id=control.get(vault).id).order_by("key"))
