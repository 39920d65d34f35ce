"""One module per background activity, and what runs them: dispatcher, runner, beat."""

import objstore_core  # noqa: F401 (installs the aliases of released names)
