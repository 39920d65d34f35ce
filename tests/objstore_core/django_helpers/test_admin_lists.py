"""Long lists of the admin: each costs what one page of it costs."""

from __future__ import annotations

import re

import pytest
from django.contrib import admin
from django.db import connection
from django.db.models import Model
from django.test import Client
from django.test.utils import CaptureQueriesContext
from django.urls import reverse

from objstore_core.base.names import new_id
from objstore_core.django_helpers.admin_lists import LongList
from storage_nodes.models import Segment

pytestmark = pytest.mark.django_db

LONG = [model for model, page in admin.site._registry.items() if isinstance(page, LongList)]
ALL = list(admin.site._registry)
# As if all tables were long.
LONG_TABLES = "SET LOCAL enable_seqscan = off; SET LOCAL enable_hashjoin = off"
LONG_TABLES += "; SET LOCAL enable_mergejoin = off; SET LOCAL enable_sort = off"

FULL = "UPDATE pg_class SET reltuples = 123456 WHERE relname = %s"


def _list_of(model: type[Model]) -> str:
    return reverse(f"admin:{model._meta.app_label}_{model._meta.model_name}_changelist")


@pytest.mark.parametrize("model", LONG, ids=lambda model: model._meta.label)
def test_a_long_list_follows_an_index(operator: Client, model: type[Model]) -> None:
    rows = operator.get(_list_of(model), {"o": "-1"}).context["cl"].queryset
    with connection.cursor() as cursor:
        cursor.execute(LONG_TABLES)

    plan = rows[:100].explain()

    assert "Index" in plan
    assert re.findall(r"(?<!Incremental )Sort  .*", plan) == []


@pytest.mark.parametrize("model", LONG, ids=lambda model: model._meta.label)
def test_a_long_list_is_neither_counted_nor_searched_for_values(
    operator: Client, model: type[Model]
) -> None:
    with connection.cursor() as cursor:
        cursor.execute(FULL, [model._meta.db_table])

    with CaptureQueriesContext(connection) as asked:
        operator.get(_list_of(model), {"_facets": "True"})

    of_table = [each["sql"] for each in asked if f'"{model._meta.db_table}"' in each["sql"]]
    assert of_table
    assert [sql for sql in of_table if "DISTINCT" in sql or "LIMIT" not in sql] == []


@pytest.mark.parametrize("model", ALL, ids=lambda model: model._meta.label)
def test_every_choice_of_a_filter_can_be_clicked(operator: Client, model: type[Model]) -> None:
    shown = operator.get(_list_of(model)).context["cl"]
    choices = [one for each in shown.filter_specs for one in each.choices(shown)]

    answers = {operator.get(_list_of(model) + one["query_string"]).status_code for one in choices}

    assert answers <= {200}


def test_pages_far_behind_are_refused(operator: Client) -> None:
    with connection.cursor() as cursor:
        cursor.execute(FULL, ["version"])

    assert operator.get("/admin/objects/version/", {"p": "100"}).status_code == 200
    assert operator.get("/admin/objects/version/", {"p": "101"}).status_code == 302


def test_a_segment_is_found_by_its_id(operator: Client) -> None:
    one, _ = (
        Segment.objects.create(
            id=new_id(), storage_policy="rep-3", layout="replicated", state="sealed", drives=[1]
        )
        for _ in range(2)
    )

    found = operator.get("/admin/storage_nodes/segment/", {"q": str(one.pk)}).context["cl"]

    assert list(found.result_list) == [one]
