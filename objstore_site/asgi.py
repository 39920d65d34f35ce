"""The console as an ASGI application, for servers that start it by themselves."""

from __future__ import annotations

from django.core.asgi import get_asgi_application

from objstore_core.base.config import config, default_environment
from objstore_core.base.proxies import behind_proxies

default_environment("DJANGO_SETTINGS_MODULE", "objstore_site.settings")
application = behind_proxies(get_asgi_application(), config().proxy.trusted, strip_headers=True)
