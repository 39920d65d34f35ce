"""Replaces Django's `flush`, so that `django-admin` and `call_command` are guarded too."""

from django.core.management.commands import flush

from objstore_site.command_line.guard import guarded

Command = guarded("flush", flush.Command)
