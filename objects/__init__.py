"""Keys, versions, extents and uploads: what a bucket holds, and one verb for everything done to
it."""

import objstore_core  # noqa: F401 (installs the aliases of released names)
