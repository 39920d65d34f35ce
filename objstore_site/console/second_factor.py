"""Ends any session that has not passed its user's second factor, for every page and API."""

from __future__ import annotations

from typing import Any

from django.contrib.auth.models import AnonymousUser
from django.http import HttpRequest
from django.utils.deprecation import MiddlewareMixin
from django.utils.functional import SimpleLazyObject

from tenants.models import SecondFactor


class RequireSecondFactor(MiddlewareMixin):
    """Comes after django-otp's middleware."""

    def process_request(self, request: Any) -> None:
        user = request.user
        request.user = SimpleLazyObject(lambda: _verified(request, user))


def _verified(request: HttpRequest, user: Any) -> Any:
    if user.is_anonymous or user.is_verified():
        return user
    if SecondFactor.objects.filter(user_id=user.pk).exists():
        request.session.flush()
        return AnonymousUser()
    return user
