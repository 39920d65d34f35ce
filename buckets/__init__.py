"""Buckets and their rules."""

import objstore_core  # noqa: F401 (installs the aliases of released names)
