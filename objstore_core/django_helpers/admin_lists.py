"""Lists of the admin over tables of any length: each costs what one page of it costs.

Here: counting by estimate, the last page, filters, finding rows by id.
Not here: what may be changed, and by whom (admin_base).
"""

from __future__ import annotations

from collections.abc import Collection
from functools import reduce
from operator import or_
from typing import Any
from uuid import UUID

from django.contrib import admin
from django.contrib.admin.views.main import ChangeList
from django.core.paginator import Paginator
from django.db import connection
from django.db.models import Model, Q, QuerySet
from django.http import HttpRequest
from django.utils.functional import cached_property

from objstore_core.django_helpers.admin_base import ReadOnlyAdmin

# A filtered list is counted this far and no further.
_COUNTED = 10_000
# PostgreSQL reads all rows before a page: what is not within so many is searched for.
_PAGES = 100


class EstimatingPaginator(Paginator):  # type: ignore[type-arg]  # any model's rows
    """The first pages of a list too long to count."""

    @cached_property
    def count(self) -> int:
        rows = self.object_list
        assert isinstance(rows, QuerySet)
        if not rows.query.where:
            estimate = _estimate(rows.model)
            if estimate > _COUNTED:
                return estimate
        return rows.order_by()[:_COUNTED].count()

    @cached_property
    def num_pages(self) -> int:
        return min(super().num_pages, _PAGES)


def _estimate(model: type[Model]) -> int:
    """Rows of a table as the planner sees them; -1 when it has never looked."""
    with connection.cursor() as cursor:
        cursor.execute(
            "SELECT reltuples::bigint FROM pg_class WHERE oid = %s::regclass",
            [model._meta.db_table],
        )
        row = cursor.fetchone()
    return int(row[0])


class _OneOrder(ChangeList):
    """Rows in the order of their page, whatever the address asks for."""

    def get_ordering_field(self, field_name: Any) -> None:
        return None


class LongList(ReadOnlyAdmin):
    """A list whose `ordering` follows an index, and which has no other order."""

    paginator = EstimatingPaginator
    show_full_result_count = False
    show_facets = admin.ShowFacets.NEVER
    sortable_by = ()
    # The columns an id is looked for in; without any, the search is Django's.
    ids: tuple[str, ...] = ()

    def get_changelist(self, request: HttpRequest, **kwargs: Any) -> type[ChangeList]:
        return _OneOrder

    def get_search_results(
        self, request: HttpRequest, queryset: QuerySet[Any], search_term: str
    ) -> tuple[QuerySet[Any], bool]:
        term = search_term.strip()
        if not self.ids or not term:
            return super().get_search_results(request, queryset, search_term)
        try:
            wanted = UUID(term)
        except ValueError:
            return self.named(queryset, term), False
        return queryset.filter(reduce(or_, (Q((column, wanted)) for column in self.ids))), False

    def named(self, queryset: QuerySet[Any], term: str) -> QuerySet[Any]:
        """The rows meant by a term that is no id."""
        return queryset.none()


class KnownValues(admin.SimpleListFilter):
    """A filter by values we know: a DISTINCT over the table would read all of it."""

    values: Collection[str] = ()

    def lookups(self, request: HttpRequest, model_admin: object) -> list[tuple[str, str]]:
        return [(value, value) for value in self.values]

    def queryset(self, request: HttpRequest, queryset: QuerySet[Any]) -> QuerySet[Any]:
        return queryset.filter((self.parameter_name, self.value())) if self.value() else queryset
