"""The schema. Importing it loads the library, so only a request does."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import strawberry
from graphql import GraphQLSchema
from strawberry.schema.config import StrawberryConfig

from objstore_api.graphql.mutations import Mutation
from objstore_api.graphql.queries import Query
from objstore_api.graphql.scalars import DEFINITIONS


def _member(source: Any, name: str) -> Any:
    """A body of the REST API can stand for an object of the schema."""
    return source.get(name) if isinstance(source, Mapping) else getattr(source, name)


_CONFIG = StrawberryConfig(default_resolver=_member, scalar_map=DEFINITIONS)
# The cost must be known between validation and execution, so graphql-core runs these steps.
SCHEMA: GraphQLSchema = strawberry.Schema(Query, Mutation, config=_CONFIG)._schema
