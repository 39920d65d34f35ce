"""What every layer uses: settings, errors, jobs, tenants and encryption keys."""

import objstore_aliases

objstore_aliases.install()
