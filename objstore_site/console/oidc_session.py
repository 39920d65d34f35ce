"""Ends an OIDC log-in once its identity is no longer linked to the account."""

from __future__ import annotations

from typing import Any

from django.contrib.auth.models import AnonymousUser
from django.http import HttpRequest
from django.utils.deprecation import MiddlewareMixin
from django.utils.functional import SimpleLazyObject

from objstore_core.tenants.iam import linked_logins


class RequireOidcLink(MiddlewareMixin):
    def process_request(self, request: Any) -> None:
        user = request.user
        request.user = SimpleLazyObject(lambda: _still_linked(request, user))


def _still_linked(request: HttpRequest, user: Any) -> Any:
    subject = None if user.is_anonymous else request.session.get(linked_logins.SESSION_KEY)
    if subject is None or linked_logins.accounts_of(subject).filter(login=user.pk).exists():
        return user
    request.session.flush()
    return AnonymousUser()
