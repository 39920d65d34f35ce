"""Errors as `application/problem+json` (RFC 9457).

A `StoreError` names the offending field with the detail `field=`.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator
from http import HTTPStatus
from typing import Any

from django.core.exceptions import ObjectDoesNotExist, RequestDataTooBig, SuspiciousOperation
from django.db import DataError, InterfaceError, OperationalError
from django.http import Http404, HttpResponse, HttpResponseNotModified, JsonResponse
from django.http.multipartparser import MultiPartParserError
from rest_framework.exceptions import APIException, ValidationError

from objstore_api.rest.parsers import BodyTooLarge
from objstore_core.base import errors, request_context
from objstore_core.base.config import config

log = logging.getLogger("rest.problems")

MEDIA_TYPE = "application/problem+json"
_MAX_FIELD_ERRORS = 100


def problem(status: int, code: str, detail: str, **members: Any) -> HttpResponse:
    title = HTTPStatus(status).phrase
    document = {"type": "about:blank", "title": title, "status": status, "code": code}
    document |= {"detail": detail, **members}
    if context := request_context.current.get():
        document["request_id"] = context.request_id
    response = JsonResponse(document, status=status, content_type=MEDIA_TYPE)
    if status == 401:
        response["WWW-Authenticate"] = 'Bearer realm="objstore"'
    elif status == 503:
        response["Retry-After"] = config().s3.retry_after_s
    return response


def response_for(error: Exception) -> HttpResponse:
    """The response to any exception. Server errors are logged, and their cause is not shown."""
    if isinstance(error, RequestDataTooBig):
        error = BodyTooLarge()
    if isinstance(error, ValidationError):
        fields = list(_field_errors(error.detail, ""))[:_MAX_FIELD_ERRORS]
        detail = ": ".join(filter(None, fields[0].values()))
        return problem(400, "ValidationError", detail, errors=fields)
    if isinstance(error, APIException):
        return problem(error.status_code, type(error).__name__, str(error.detail))
    known = as_store_error(error)
    shown = known.public
    if shown.status >= 500 and not isinstance(known, errors.RateLimited | errors.CellUnavailable):
        log.error("REST request failed", exc_info=error)
    detail = known.message if shown is type(known) else shown.says
    if shown is errors.NotModified:
        response: HttpResponse = HttpResponseNotModified()
    elif field := known.details.get("Field") or known.details.get("ArgumentName"):
        named = [{"field": field, "detail": detail}]
        response = problem(shown.status, shown.code, detail, errors=named)
    else:
        response = problem(shown.status, shown.code, detail)
    for name, value in known.headers:
        response[name] = value
    setattr(response, "denial", known.denial)  # noqa: B010
    return response


def status_and_code(error: Exception) -> tuple[int, str]:
    """Those of `response_for`, which also logs the error."""
    if isinstance(error, APIException):
        return error.status_code, type(error).__name__
    shown = as_store_error(error).public
    return shown.status, shown.code


def as_store_error(error: Exception) -> errors.StoreError:
    if isinstance(error, errors.StoreError):
        return error
    if isinstance(error, Http404 | ObjectDoesNotExist):
        return errors.NoSuchEntity()
    if isinstance(error, DataError | SuspiciousOperation | MultiPartParserError):
        return errors.InvalidArgument("The request contains an invalid value.")
    if (cause := getattr(error.__cause__, "diag", None)) and cause.constraint_name == "namespace":
        return errors.CellUnavailable(cause.message_primary)
    if isinstance(error, OperationalError | InterfaceError):
        return errors.ServiceUnavailable("The database is unreachable or the query timed out.")
    return errors.InternalError()


def _field_errors(detail: Any, path: str) -> Iterator[dict[str, str]]:
    if isinstance(detail, str):
        yield {"field": path.removeprefix("."), "detail": detail}
        return
    for name, inner in detail.items() if isinstance(detail, dict) else enumerate(detail):
        if isinstance(name, int):
            step = "" if isinstance(inner, str) else f"[{name}]"
        else:
            step = "" if name == "non_field_errors" else f".{name}"
        yield from _field_errors(inner, path + step)
