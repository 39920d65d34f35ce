"""Dashboard sessions."""

from django.contrib.auth.models import User
from django.test import Client

from objstore_core.base.names import random_hex
from objstore_core.tenants.models import ConsoleAccount


def logged_in(api):
    login = User.objects.create(username=random_hex(12))
    ConsoleAccount.objects.create(login=login, user=api.user, role=api.token.role)
    client = Client()
    client.force_login(login, "django.contrib.auth.backends.ModelBackend")
    return client
