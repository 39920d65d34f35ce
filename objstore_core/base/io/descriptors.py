"""How many files and connections together a process may have open."""

import resource
import sys


def allowed() -> int:
    """The limit there is now."""
    limit, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return sys.maxsize if limit == resource.RLIM_INFINITY else limit


def allow_many() -> None:
    """Raise it as far as a process may by itself."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
