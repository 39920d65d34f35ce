"""Prepares the home on a volume whose owner and modes others may have changed."""

from __future__ import annotations

import os
from collections.abc import Sequence

from objstore_site.home import ballast, record
from objstore_site.home.directory import Home
from objstore_site.startup import repairs
from objstore_site.system.complaint import Complaint


def prepare(home: Home, first_buckets: Sequence[str], *, is_filtered: bool) -> None:
    """Create or repair the home. With `is_filtered`, it is marked before anything else is in it."""
    try:
        home.path.mkdir(mode=0o711, parents=True, exist_ok=True)
        if is_filtered:
            record.create(home.path, first_buckets)
    except PermissionError:
        raise Complaint(
            f"User {os.geteuid()} cannot write to {home.path}. Change the directory's owner, set"
            " the pod's fsGroup, or start the image as root."
        ) from None
    home.prepare()
    repairs.close_secrets(home)
    repairs.hand_over_database(home)
    ballast.keep(home.path)
