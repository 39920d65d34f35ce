"""Gives a store with one drive the further directories that a policy with redundancy needs.

They lie beside the drive and have almost no weight, so they hold only data that must be spread.
"""

from __future__ import annotations

import time
from importlib import import_module
from itertools import count, islice
from pathlib import Path

from django.db import transaction

from objstore_core.base.config import config
from objstore_core.django_helpers import statements
from objstore_core.tenants import audit
from storage_nodes.cluster import default_policy
from storage_nodes.models import Drive
from storage_nodes.node import one_drive
from storage_nodes.policy import DEFAULT_GROUP, StoragePolicy, policy

# Gateways read the list of drives each second.
NOTICE_S = 1.2
_ACTOR = "storage policy"
_IN_USE = """
SELECT storage_policy FROM bucket UNION SELECT storage_policy FROM storage_class
UNION SELECT storage_policy FROM access_level
"""


def request(wanted: StoragePolicy) -> bool:
    """Whether the store adds what the policy lacks, once the caller's transaction has committed."""
    if wanted.group != DEFAULT_GROUP or wanted.width == 1 or not _drives_in_home():
        return False
    transaction.on_commit(lambda: provide(wanted.width))
    return True


def provide(width: int = 1) -> bool:
    """Add drives until the widest policy in use fits, and return whether any were needed.

    Each start and the `default_policy` job call it too, in case a request was interrupted.
    """
    if not one_drive.is_marked(config().home):
        return False
    with transaction.atomic():
        statements.rows("SELECT pg_advisory_xact_lock(hashtext('objstore extra drives'))")
        drives = _drives_in_home()
        paths = _unused_paths(max(0, max(width, _widest()) - len(drives))) if drives else []
        for path in paths:
            expansion = import_module("storage_nodes.cluster.expansion")
            drive = expansion.add_directory(drives[0].node, path, one_drive.EXTRA_WEIGHT)
            audit.record(_ACTOR, "drive.add", str(drive.pk), path=str(path), group=drive.group)
    if paths:
        time.sleep(NOTICE_S)
    return bool(paths)


def _drives_in_home() -> list[Drive]:
    """None once an operator has added a real drive, whose disk a policy is then meant to use."""
    home = config().home
    if not one_drive.is_marked(home):
        return []
    drives = list(Drive.objects.filter(group=DEFAULT_GROUP).exclude(state=Drive.State.REMOVED))
    folder = one_drive.drive_path(home).parent.resolve()
    return drives if all(Path(one.path).parent.resolve() == folder for one in drives) else []


def _widest() -> int:
    names = [default_policy.current(), *(name for (name,) in statements.rows(_IN_USE) if name)]
    return max((one.width for one in map(policy, names) if one.group == DEFAULT_GROUP), default=1)


def _unused_paths(wanted: int) -> list[Path]:
    used = {Path(path).name for path in Drive.objects.values_list("path", flat=True)}
    paths = (one_drive.extra_path(config().home, number) for number in count(1))
    return list(islice((path for path in paths if path.name not in used), wanted))
