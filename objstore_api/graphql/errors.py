"""Errors as clients see them: with REST's codes and messages, and nothing about internal ones."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any

from graphql import GraphQLError
from strawberry.utils.str_converters import to_camel_case

from objstore_api.graphql.limits import MAX_ERRORS, MAX_RESPONSE_BYTES
from objstore_api.rest import problems
from objstore_core.base.observability import metrics

# A message may quote its input, which can be megabytes.
_MAX_MESSAGE = 1000


class Refused(Exception):
    """A request of which nothing is executed."""

    def __init__(self, code: str, *causes: GraphQLError | str) -> None:
        super().__init__(code)
        self.code = code
        self._causes = [GraphQLError(one) if isinstance(one, str) else one for one in causes]

    def formatted(self) -> list[dict[str, Any]]:
        return [_format(one, one.message, self.code, 400) for one in self._causes[:MAX_ERRORS]]


def of_fields(raised: Sequence[GraphQLError]) -> list[dict[str, Any]]:
    """What resolvers raised. An exception that failed many fields is reported for the first."""
    by_cause: dict[int, GraphQLError] = {}
    for error in raised:
        by_cause.setdefault(id(error.original_error or error), error)
    return [_of_field(error) for error in by_cause.values()]


def response_too_large() -> dict[str, Any]:
    """The only error of a response whose data was dropped."""
    message = (
        f"The response is larger than {MAX_RESPONSE_BYTES >> 20} MiB. Ask for smaller pages, or for"
        " fewer fields. Any mutations of the request have been executed."
    )
    metrics.graphql_errors.add(("ResponseTooLarge",))
    return _format(GraphQLError(message), message, "ResponseTooLarge", 400)


def _of_field(error: GraphQLError) -> dict[str, Any]:
    # This logs a server error, and hides its cause.
    problem = json.loads(problems.response_for(error.original_error or error).content)
    message = problem["detail"]
    if problem["code"] == "ValidationError":
        field, detail = problem["errors"][0].values()
        message = f"{to_camel_case(field)}: {detail}" if field else detail
    elif problem["code"] == "InvalidURI":  # on REST, a key is part of the URI
        message = "A key cannot be empty or contain NUL."
    metrics.graphql_errors.add((problem["code"],))
    return _format(error, message, problem["code"], problem["status"])


def _format(error: GraphQLError, message: str, code: str, status: int) -> dict[str, Any]:
    extensions = {"code": code, "status": status}
    return {**error.formatted, "message": message[:_MAX_MESSAGE], "extensions": extensions}
