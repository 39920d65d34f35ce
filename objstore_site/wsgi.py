"""The console as a WSGI application, for servers that start it by themselves."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

from django.core.wsgi import get_wsgi_application

from objstore_core.base.config import default_environment
from objstore_site.console.peers import apply_trusted_proxies
from objstore_site.console.questions import limit_statements

default_environment("DJANGO_SETTINGS_MODULE", "objstore_site.settings")
_django = get_wsgi_application()


def application(environ: dict[str, Any], start_response: Callable[..., Any]) -> Iterable[bytes]:
    """Django, which has less patience with the database here than in jobs and commands."""
    # Not when this is loaded: workers are forked from a process that has loaded it too.
    limit_statements()
    apply_trusted_proxies(environ)
    return _django(environ, start_response)
