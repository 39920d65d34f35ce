"""Replaces Django's `loaddata`, so that `django-admin` and `call_command` are guarded too."""

from django.core.management.commands import loaddata

from objstore_site.command_line.guard import guarded

Command = guarded("loaddata", loaddata.Command)
