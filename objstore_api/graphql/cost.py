"""The most that an operation can cost, known before it is executed.

Each field counts once for every value that it may have to produce, assuming that pages are full.
Counting stops at the limit, so fragments that multiply each other are refused quickly.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from types import SimpleNamespace
from typing import Any

from graphql import (
    DocumentNode,
    FieldNode,
    FragmentDefinitionNode,
    FragmentSpreadNode,
    GraphQLError,
    GraphQLField,
    GraphQLIncludeDirective,
    GraphQLSchema,
    GraphQLSkipDirective,
    InlineFragmentNode,
    OperationDefinitionNode,
    SelectionSetNode,
    get_argument_values,
    get_directive_values,
    get_named_type,
    get_nullable_type,
    is_introspection_type,
    is_list_type,
)
from graphql.execution.values import VariableValues

from objstore_api.graphql import limits
from objstore_api.graphql.errors import Refused


def cost_of(
    schema: GraphQLSchema,
    document: DocumentNode,
    operation: OperationDefinitionNode,
    variables: VariableValues,
    max_cost: int,
) -> int:
    """The cost of a valid operation. Raises `Refused` if it is too costly or too deep."""
    fragments = {
        one.name.value: one.selection_set
        for one in document.definitions
        if isinstance(one, FragmentDefinitionNode)
    }
    counter = _Counter(schema, fragments, variables, max_cost)
    try:
        if _depth(operation.selection_set, fragments, {}) > limits.MAX_DEPTH:
            raise Refused("QueryTooDeep", limits.TOO_DEEP)
        counter.count(operation.selection_set, _Scope(schema.get_root_type(operation.operation)))
    except GraphQLError as error:
        raise Refused("InvalidVariables", error) from None
    except RecursionError:
        raise Refused("QueryTooDeep", limits.TOO_DEEP) from None
    return counter.total


def _depth(
    selections: SelectionSetNode, fragments: dict[str, SelectionSetNode], known: dict[str, int]
) -> int:
    """The levels of fields. `known` has those of the fragments that were already measured."""
    deepest = 1
    for node in selections.selections:
        if isinstance(node, FragmentSpreadNode):
            if (name := node.name.value) not in known:
                known[name] = _depth(fragments[name], fragments, known)
            deepest = max(deepest, known[name])
        elif isinstance(node, FieldNode | InlineFragmentNode) and node.selection_set:
            inner = _depth(node.selection_set, fragments, known)
            deepest = max(deepest, inner + isinstance(node, FieldNode))
    return deepest


@dataclass(frozen=True)
class _Scope:
    """The object whose fields are being counted."""

    type: Any
    # How many such objects the response may have.
    instances: int = 1
    # The length of its lists, if it is a connection.
    page: int = 1
    # In introspection, the element of the schema that it describes.
    element: Any = None


@dataclass
class _Counter:
    schema: GraphQLSchema
    fragments: dict[str, SelectionSetNode]
    variables: VariableValues
    max_cost: int
    total: int = 0

    def count(self, selections: SelectionSetNode, scope: _Scope) -> None:
        """The schema has no interfaces or unions, so every fragment applies."""
        for node in selections.selections:
            # This raises for a variable that is null, which validation cannot know.
            for directive in (GraphQLSkipDirective, GraphQLIncludeDirective):
                get_directive_values(directive, node, self.variables)
            if isinstance(node, FieldNode):
                self._count_field(node, scope)
            elif isinstance(node, InlineFragmentNode):
                self._add(1)
                self.count(node.selection_set, scope)
            elif isinstance(node, FragmentSpreadNode):
                self._add(1)
                self.count(self.fragments[node.name.value], scope)

    def _count_field(self, node: FieldNode, scope: _Scope) -> None:
        field = self.schema.get_field(scope.type, node.name.value)
        assert field is not None
        is_list = is_list_type(get_nullable_type(field.type))
        instances = scope.instances * (scope.page if is_list else 1)
        arguments = get_argument_values(field, node, self.variables)
        self._add(instances * (_declared_cost(field) + _arguments_cost(arguments)))
        if node.selection_set is None:
            return
        inner = get_named_type(field.type)
        if is_introspection_type(inner):
            for element in self._elements(field, scope.element, arguments, is_list):
                self.count(node.selection_set, _Scope(inner, element=element))
        else:
            page = _page_size(node, arguments) if "first" in field.args else 1
            self.count(node.selection_set, _Scope(inner, instances, page))

    def _elements(
        self, field: GraphQLField, element: Any, arguments: dict[str, Any], is_list: bool
    ) -> Iterator[Any]:
        """Introspection has no page sizes, but its lists are at hand and can be counted exactly."""
        assert field.resolve is not None
        value = field.resolve(element, SimpleNamespace(schema=self.schema), **arguments)
        if value is not None:
            yield from value if is_list else (value,)

    def _add(self, cost: int) -> None:
        self.total += cost
        if self.total > self.max_cost:
            raise Refused(
                "QueryTooCostly",
                f"The query costs more than the limit of {self.max_cost}."
                " Ask for smaller pages with `first`, for fewer fields, or with shorter arguments.",
            )


def _declared_cost(field: GraphQLField) -> int:
    definition = field.extensions.get("strawberry-definition")
    return int(definition.metadata.get(limits.COST, 1)) if definition else 1


def _arguments_cost(arguments: dict[str, Any]) -> int:
    characters = sum(len(str(value)) for value in arguments.values() if value is not None)
    return characters // 100 * limits.ARGUMENTS_COST


def _page_size(node: FieldNode, arguments: dict[str, Any]) -> int:
    first: int | None = arguments.get("first")
    if first is None:
        return limits.DEFAULT_PAGE
    if not 1 <= first <= limits.MAX_PAGE:
        message = f"`first` must be between 1 and {limits.MAX_PAGE}."
        raise Refused("InvalidArgument", GraphQLError(message, node))
    return first
