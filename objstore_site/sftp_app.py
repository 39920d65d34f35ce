"""The SFTP server, loaded after Django's registry."""

from __future__ import annotations

import importlib

import django

from objstore_core.base.config import default_environment

default_environment("DJANGO_SETTINGS_MODULE", "objstore_site.settings")
django.setup()

# By name, because models cannot be imported before the registry is filled.
app = importlib.import_module("objstore_api.sftp.application").app
