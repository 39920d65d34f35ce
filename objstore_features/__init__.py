"""Features that build on objects and buckets, and that every API shares."""

import objstore_core  # noqa: F401 (installs the aliases of released names)
