"""The APIs and the dashboard. Each authenticates a request, calls one service and renders."""

import objstore_core  # noqa: F401 (installs the aliases of released names)
