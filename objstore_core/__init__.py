"""What every layer uses: settings, errors, jobs, tenants and encryption keys."""

import objstore_aliases

# `objstore_aliases` adds released names only to the packages in this directory.
FORWARDING_ROOT = __path__[0].removesuffix(__name__)

objstore_aliases.install()
