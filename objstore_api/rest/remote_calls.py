"""In-process calls of REST resources whose bucket, or whose directory, is in another cell."""

from __future__ import annotations

from collections.abc import Mapping
from io import BytesIO
from typing import Any

import orjson
from django.contrib.auth.models import AnonymousUser, User
from django.core.handlers.wsgi import WSGIRequest
from django.http.response import HttpResponseBase
from rest_framework.exceptions import APIException, ValidationError
from rest_framework.renderers import JSONRenderer
from rest_framework.response import Response

from objects.services import presign
from objstore_api.rest import cells, problems
from objstore_api.rest.in_process import INHERITED, Api
from objstore_api.rest.router import ROUTES
from objstore_api.rest.views import ApiView
from objstore_core.base import namespace
from objstore_core.base.errors import AccessDenied, CellUnavailable, InvalidRequest
from objstore_core.tenants import tokens
from objstore_core.tenants.models import ApiToken
from objstore_core.tenants.roles import Identity
from objstore_features.namespace import membership
from objstore_features.namespace.directory import propagation
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.routing import Destination, isolation_error
from objstore_features.namespace.transport import calls
from objstore_features.namespace.transport.calls import operation

Json = dict[str, Any]


def call(
    here: Membership,
    api: Api,
    resource: type[ApiView],
    method: str,
    arguments: Mapping[str, Any],
    body: Any,
    options: Json,
) -> Any:
    """`options` are the query and the headers."""
    to = cells.destination(here, resource, method, arguments, lambda: body)
    if to.cell == here.cell:
        return _call_here(to, api, resource, method, arguments, body, options)
    request, token = api.request, api.identity.token
    caller = {
        "token": token and token.pk,
        "login": None if token else api.identity.source.pk,
        "environ": {name: value for name, value in request.META.items() if name in INHERITED}
        | {"wsgi.url_scheme": request.scheme, "PATH_INFO": request.path_info},
        "api": {"tenant": api.tenant, "origin": api.origin, "request_id": api.request_id},
        "s3_endpoint": presign.endpoint_for(request.get_host()),
    }
    given = {"resource": resource.resource_name(), "method": method, "arguments": dict(arguments)}
    sent = orjson.loads(JSONRenderer().render({"body": body, "options": options}))
    try:
        answer = calls.call(
            here, to.cell, call_resource.__name__, timeout_s=None, caller=caller, **given, **sent
        )
    except CellUnavailable:
        if to.changes_identities:
            raise calls.directory_unavailable(here) from None
        raise
    if "invalid" in answer:
        raise ValidationError(answer["invalid"])
    return Response(answer["data"], status=answer["status"], headers=answer["headers"])


@operation
def call_resource(
    caller: Json, resource: str, method: str, arguments: Json, body: Any, options: Json
) -> Json:
    here = membership.require()
    if here.is_isolated:
        raise isolation_error(here)
    view = next(route.view for route in ROUTES if route.view.resource_name() == resource)
    to = cells.destination(here, view, method, arguments, lambda: body)
    # A new bucket is created where the caller has decided.
    if to.cell != here.cell and (to.bucket is not None or to.changes_identities):
        raise CellUnavailable("The cells disagree about where this request belongs. Try again.")
    namespace.forwarded.set(namespace.Forwarded(to.bucket, False, caller["s3_endpoint"]))
    request: Any = WSGIRequest(
        caller["environ"] | {"REQUEST_METHOD": method, "wsgi.input": BytesIO()}
    )
    request.user, identity = _authenticated(caller)
    try:
        response = _call_here(
            to, Api(request, identity, **caller["api"]), view, method, arguments, body, options
        )
    except ValidationError as error:
        return {"invalid": orjson.loads(JSONRenderer().render(error.detail))}
    except APIException as error:
        raise (AccessDenied if error.status_code in (401, 403) else InvalidRequest)(
            str(error.detail)
        ) from None
    except Exception as error:
        raise problems.as_store_error(error) from error
    return _described(response)


def _call_here(
    to: Destination,
    api: Api,
    resource: type[ApiView],
    method: str,
    arguments: Mapping[str, Any],
    body: Any,
    options: Json,
) -> Any:
    response = api.call_here(resource, method, arguments, body, **options)
    if to.changes_identities and (behind := propagation.propagate()):
        response[propagation.BEHIND_HEADER] = ", ".join(behind)
    return response


def _authenticated(caller: Json) -> tuple[User | AnonymousUser, Identity]:
    """The calling cell has checked the secret, and this one checks that it still counts."""
    if caller["token"] is not None:
        token = ApiToken.objects.select_related("user__tenant").filter(pk=caller["token"]).first()
        if token is not None and tokens.is_valid(token):
            return AnonymousUser(), Identity.of_token(token)
    elif (login := User.objects.filter(pk=caller["login"], is_active=True).first()) is not None:
        return login, Identity.of_login(login)
    raise AccessDenied("The credential is no longer valid.")


def _described(response: HttpResponseBase) -> Json:
    if response.streaming:
        response.close()
        raise InvalidRequest("Open the bucket's own page to download from it.")
    data = getattr(response, "data", None)
    rendered = None if data is None else orjson.loads(JSONRenderer().render(data))
    return {"status": response.status_code, "data": rendered, "headers": dict(response.items())}
