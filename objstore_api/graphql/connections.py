"""Cursor connections over the pages of REST resources."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Generic, TypeVar

import strawberry
from rest_framework.exceptions import ValidationError

from objstore_api.graphql.calls import Calls
from objstore_api.graphql.limits import DEFAULT_PAGE
from objstore_api.rest.pagination import encode_cursor
from objstore_api.rest.views import ApiView
from objstore_core.base.errors import InvalidArgument

Node = TypeVar("Node")
Row = Mapping[str, Any]


@strawberry.type
class PageInfo:
    has_next_page: bool
    has_previous_page: bool = strawberry.field(description="Whether `after` was given.")
    start_cursor: str | None
    end_cursor: str | None = strawberry.field(description="Pass it as `after` for the next page.")


@strawberry.type
class Edge(Generic[Node]):
    cursor: str
    node: Node


@strawberry.type
class Connection(Generic[Node]):
    nodes: list[Node]
    edges: list[Edge[Node]]
    page_info: PageInfo


@strawberry.type
class FolderConnection(Connection[Node]):
    prefixes: list[str] = strawberry.field(
        description="Folders, if a delimiter was given. They count towards `first`."
    )


class Page:
    """One page of a resource. `position` names the members of a row that its cursor holds."""

    def __init__(
        self,
        calls: Calls,
        resource: type[ApiView],
        position: Sequence[str],
        first: int | None,
        after: str | None,
        filters: Row | None = None,
        **arguments: Any,
    ) -> None:
        query = {**(filters or {}), "limit": first or DEFAULT_PAGE, "cursor": after}
        try:
            self._body = calls.get(resource, query, **arguments)
        except ValidationError as error:
            if isinstance(error.detail, dict) and "cursor" in error.detail:
                raise InvalidArgument("`after` must be a cursor of this connection.") from None
            raise
        self.rows: list[Row] = self._body["results"]
        self._cursors = [encode_cursor(*(str(row[name]) for name in position)) for row in self.rows]
        self._is_first = not after

    def connection(self, node_of: Callable[[Row], Any] = lambda row: row) -> Connection[Any]:
        """A row can stand for a node whose type has no resolver."""
        nodes, cursors = [node_of(row) for row in self.rows], self._cursors
        next_cursor = self._body["next_cursor"]
        return Connection(
            nodes=nodes,
            edges=[Edge(cursor=one, node=node) for one, node in zip(cursors, nodes, strict=True)],
            page_info=PageInfo(
                has_next_page=next_cursor is not None,
                has_previous_page=not self._is_first,
                start_cursor=cursors[0] if cursors else None,
                end_cursor=next_cursor or (cursors[-1] if cursors else None),
            ),
        )

    def with_folders(self, node_of: Callable[[Row], Node]) -> FolderConnection[Node]:
        return FolderConnection(**vars(self.connection(node_of)), prefixes=self._body["prefixes"])
