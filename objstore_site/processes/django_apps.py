"""Importing this sets Django up without the admin's pages, which the console loads itself."""

import django
from django.conf import settings

from objstore_core.base.config import default_environment
from objstore_site.processes.admin_app import DeferrableAdminConfig
from objstore_site.running import reach_running_store

default_environment("DJANGO_SETTINGS_MODULE", "objstore_site.settings")
reach_running_store()
DeferrableAdminConfig.is_deferred = settings.SETTINGS_MODULE == "objstore_site.settings"
django.setup()
