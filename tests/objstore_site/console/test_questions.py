"""The console does not let PostgreSQL work for ever; jobs and commands do."""

from __future__ import annotations

import subprocess
import sys

import psycopg
import pytest
from django.contrib.auth.models import User
from django.db import connection
from django.test import Client

from tests.support.repository import REPOSITORY

ASK = """
from wsgiref.util import setup_testing_defaults
from django.db import connection
from objstore_site.wsgi import application

def limit():
    with connection.cursor() as cursor:
        return cursor.execute("SHOW statement_timeout").fetchone()[0]

print(limit())
connection.close()
environ = {"PATH_INFO": "/admin/login/"}
setup_testing_defaults(environ)
application(environ, lambda *_: None)
print(limit())
"""


def test_a_process_has_a_limit_once_it_answers_requests(
    process_environment: dict[str, str],
) -> None:
    told = subprocess.run(
        [sys.executable, "-c", ASK],
        cwd=REPOSITORY,
        env=process_environment,
        capture_output=True,
        text=True,
        check=True,
    )

    assert told.stdout.split() == ["0", "15s"]


@pytest.mark.parametrize(
    "question",
    [
        "buckets/bucket/?versioning__exact=%00",
        "jobs/job/?family=%00",
        "tenants/audit/?at__gte=0001-01-01+00:00:00%2B23:00",
    ],
)
def test_values_that_no_row_can_have_are_refused(operator: Client, question: str) -> None:
    answer = operator.get(f"/admin/{question}")

    assert answer.status_code == 400
    assert b"invalid value" in answer.content


def test_a_page_that_takes_too_long_says_so(database: str) -> None:
    operator = Client()
    operator.force_login(User.objects.create_superuser("operator"))
    with connection.cursor() as cursor:
        cursor.execute("SET statement_timeout = '100ms'")

    with psycopg.connect(database) as other:
        other.execute("LOCK TABLE zone")
        answer = operator.get("/admin/storage_nodes/zone/")

    assert answer.status_code == 503
    assert b"timed out" in answer.content
