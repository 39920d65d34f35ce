"""Calls REST resources from a command, as an operator of this cell in the caller's transaction."""

from __future__ import annotations

import json
import re
from dataclasses import dataclass
from functools import cache
from typing import Any

from django.contrib.auth.models import AnonymousUser, User
from django.http import HttpRequest
from rest_framework.renderers import JSONRenderer

from objects import transactional
from objstore_api.rest.in_process import Api
from objstore_api.rest.router import ROUTES
from objstore_api.rest.views import ApiView, service_runner
from objstore_core.tenants.models import Role
from objstore_core.tenants.principal import SYSTEM
from objstore_core.tenants.roles import Identity

_PARAMETER = re.compile(r"<\w+:(\w+)>")


@dataclass(frozen=True)
class _Operator(Identity):
    name: str = ""

    @property
    def actor(self) -> str:
        return self.name

    def credential(self, tenant: str | None = None) -> str:
        return SYSTEM.key_id


class LocalOperator:
    """It imports no resource, so the caller imports the modules of those that it uses."""

    def __init__(self, actor: str) -> None:
        request = HttpRequest()
        request.user = AnonymousUser()
        self._api = Api(
            request, _Operator(User(), Role.OPERATOR, None, name=actor), None, "command"
        )

    def call(self, method: str, route: str, *arguments: object, body: Any = None) -> Any:
        """The response's JSON. `route` has `*` for each argument, as in `buckets/*/cors`."""
        view, names = _find(route)
        reset = service_runner.set(transactional.call)
        try:
            named = dict(zip(names, arguments, strict=True))
            response = self._api.call_here(view, method, named, body)
        finally:
            service_runner.reset(reset)
        return json.loads(JSONRenderer().render(response.data) or "null")


@cache
def _find(route: str) -> tuple[type[ApiView], list[str]]:
    (found,) = (one for one in ROUTES if _PARAMETER.sub("*", one.pattern) == route)
    return found.view, _PARAMETER.findall(found.pattern)
