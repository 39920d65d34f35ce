"""Parses a request, checks it against the limits, and only then executes it."""

from __future__ import annotations

from typing import Any

from graphql import (
    DocumentNode,
    GraphQLError,
    OperationDefinitionNode,
    execute_sync,
    get_operation_ast,
    get_variable_values,
    parse,
    validate,
)

from objstore_api.graphql import errors, limits, response_size
from objstore_api.graphql.calls import Calls
from objstore_api.graphql.cost import cost_of
from objstore_api.graphql.schema import SCHEMA
from objstore_api.rest.in_process import Api
from objstore_core.base.config import config
from objstore_core.base.observability import metrics


def run(api: Api, query: str, variables: dict[str, Any], name: str | None) -> dict[str, Any]:
    """The response's document. It has `data` unless the request was refused as a whole."""
    max_cost = config().graphql.max_cost
    try:
        document = _parse(query)
        operation = _operation(document, name)
        coerced = get_variable_values(
            SCHEMA, operation.variable_definitions or (), variables, max_errors=limits.MAX_ERRORS
        )
        if isinstance(coerced, list):
            raise errors.Refused("InvalidVariables", *coerced)
        cost = cost_of(SCHEMA, document, operation, coerced, max_cost)
    except errors.Refused as refused:
        metrics.graphql_refused.add((refused.code,))
        return {"errors": refused.formatted()}
    result = execute_sync(
        SCHEMA,
        document,
        context_value=Calls.beginning_now(api),
        variable_values=variables,
        operation_name=name,
    )
    response: dict[str, Any] = {"data": result.data}
    if result.errors:
        response["errors"] = errors.of_fields(result.errors)
    if response_size.exceeds(response, limits.MAX_RESPONSE_BYTES):
        response = {"data": None, "errors": [errors.response_too_large()]}
    kind = operation.operation.value
    metrics.graphql_operations.add((kind, "error" if "errors" in response else "ok"))
    metrics.graphql_cost.add((kind,), cost)
    return response | {"extensions": {"cost": cost, "maxCost": max_cost}}


def _parse(query: str) -> DocumentNode:
    if len(query) > limits.MAX_QUERY_CHARACTERS:
        raise errors.Refused(
            "QueryTooLarge", f"A query has at most {limits.MAX_QUERY_CHARACTERS} characters."
        )
    try:
        document = parse(query, max_lexical_tokens=limits.MAX_TOKENS)
        problems = validate(SCHEMA, document, max_errors=limits.MAX_ERRORS)
    except GraphQLError as error:
        raise errors.Refused("SyntaxError", error) from None
    except RecursionError:
        raise errors.Refused("QueryTooDeep", limits.TOO_DEEP) from None
    if problems:
        raise errors.Refused("InvalidQuery", *problems)
    return document


def _operation(document: DocumentNode, name: str | None) -> OperationDefinitionNode:
    operation = get_operation_ast(document, name)
    if operation is None:
        raise errors.Refused("InvalidQuery", "operationName must name one operation of the query.")
    return operation
