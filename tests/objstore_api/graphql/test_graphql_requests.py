"""The GraphQL endpoint: authentication, limits and errors."""

import subprocess
import sys
from dataclasses import replace

import pytest
from django.test import Client
from graphql import (
    get_introspection_query,
    get_named_type,
    get_nullable_type,
    is_abstract_type,
    is_list_type,
    is_object_type,
)

from objects.services import buckets
from objstore_api.graphql import calls
from objstore_api.graphql.schema import SCHEMA
from objstore_core.base.config import config
from objstore_core.base.observability import metrics
from tests.support.in_process.graphql import codes, data, in_bucket, send
from tests.support.in_process.logins import logged_in

NAMES = {"query": "{ buckets { nodes { name } } }"}


def cost(api, query, **variables):
    return send(api, query, **variables)[1]["extensions"]["cost"]


def doubling(levels, type_name, leaf, wrap="{}"):
    """Fragments of which each spreads the next twice."""
    spreads = [
        " ".join(wrap.format(f"...F{n + 1}", alias) for alias in "ab") for n in range(levels)
    ]
    bodies = enumerate([*spreads, leaf])
    return " ".join(f"fragment F{n} on {type_name} {{ {body} }}" for n, body in bodies)


def test_a_request_needs_a_token_or_a_session_with_its_csrf_token(api, bucket):
    anonymous = Client().post("/graphql", NAMES, content_type="application/json")
    assert anonymous.status_code == 401
    assert anonymous["WWW-Authenticate"].startswith("Bearer")
    assert anonymous.json()["errors"][0]["extensions"]["code"] == "NotAuthenticated"

    session = logged_in(api)
    answer = session.post("/graphql/", NAMES, content_type="application/json")
    assert answer.json()["data"]["buckets"]["nodes"] == [{"name": bucket}]
    session.handler.enforce_csrf_checks = True
    assert session.post("/graphql", NAMES, content_type="application/json").status_code == 403


def test_get_runs_nothing(api):
    assert api.get("/graphql", query=NAMES["query"]).status_code == 405
    assert api.get("/graphql", headers={"Accept": "text/html"})["Location"] == "/ui/graphql/"


@pytest.mark.parametrize(
    "body", [b"{", [NAMES], {}, {"query": 7.5}, NAMES | {"variables": "[]"}, NAMES | {"qery": ""}]
)
def test_a_malformed_request_is_refused(api, body):
    assert api.post("/graphql", body, expect=400).json()["errors"][0]["message"]


def test_a_syntax_error_names_its_position(api):
    status, document = send(api, "{ buckets {\n  nodes { name ] }")
    assert (status, document["errors"][0]["locations"]) == (400, [{"line": 2, "column": 16}])


def test_operation_name_selects_the_operation(api):
    query = "query A { a: __typename } query B { b: __typename }"
    assert api.post("/graphql", {"query": query, "operationName": "B"}).json()["data"] == {
        "b": "Query"
    }
    assert codes(api, query) == ["InvalidQuery"]


def test_the_cost_includes_defaults_variables_and_fragments(api):
    assert cost(api, "{ buckets(first: 7) { nodes { name } } }") == 100 + 7 * 2
    assert cost(api, "{ buckets { nodes { name } } }") == 100 + 100 * 2
    nested = """query ($n: Int = 3) { buckets(first: $n) { edges { node { ...B } } } }
        fragment B on Bucket { ... { objects(first: $n) { nodes { key tags } } } }"""
    for size, variables in ((3, {}), (10, {"n": 10}), (100, {"n": None})):
        expected = 100 + 2 + size * (2 + 100 + size * 7)
        if expected <= config().graphql.max_cost:
            assert cost(api, nested, **variables) == expected
        else:
            assert codes(api, nested, **variables) == ["QueryTooCostly"]


def test_a_full_page_with_every_field_and_introspection_are_within_the_limit(api, bucket):
    fields = "key size etag lastModified storageClass tags metadata contentType versionId isLatest"
    assert data(api, in_bucket(bucket, f"versions(first: 1000) {{ nodes {{ {fields} }} }}"))
    assert data(api, get_introspection_query(specified_by_url=True, directive_is_repeatable=True))


@pytest.mark.parametrize(
    ("query", "code"),
    [
        ("{buckets{nodes{objects{nodes{key}}}}}", "QueryTooCostly"),
        ("{" + " ".join(f"a{n}: tenant {{name}}" for n in range(300)) + "}", "QueryTooCostly"),
        ("{...F0} " + doubling(60, "Query", "__typename"), "QueryTooCostly"),
        (
            "{__schema {types {...F0}}} " + doubling(14, "__Type", "name"),
            "QueryTooCostly",
        ),
        ("{ buckets(first: 0) { nodes { name } } }", "InvalidArgument"),
        ("{ buckets(first: -5) { nodes { name } } }", "InvalidArgument"),
        ("{ buckets(first: 1001) { nodes { name } } }", "InvalidArgument"),
        ("query ($n: Int!) { buckets(first: $n) { nodes { name } } }", "InvalidVariables"),
        ("{...A} fragment A on Query {...A}", "InvalidQuery"),
        ("subscription { buckets }", "InvalidQuery"),
        ("{a" * 600 + "}" * 600, "SyntaxError"),
        ('{__type(name: "Query") {' + "ofType {" * 30 + "name" + "}" * 32, "QueryTooDeep"),
        ("{" + "__typename " * 2500 + "}", "SyntaxError"),
        ("{__typename}" + "#" * 40_000, "QueryTooLarge"),
    ],
    ids=lambda value: value[:40],
)
def test_a_request_past_a_limit_is_refused_whole(api, query, code):
    status, document = send(api, query)
    assert (status, document.keys()) == (400, {"errors"})
    assert document["errors"][0]["extensions"]["code"] == code


@pytest.mark.parametrize(
    "query",
    [
        'mutation ($v: String = "a") { deleteBucket(name: $v) }',
        "query ($v: Boolean = true) { __typename @skip(if: $v) }",
        "query ($v: Boolean = true) { tenant { ... @include(if: $v) { name } } }",
    ],
)
def test_null_cannot_replace_the_default_of_a_required_value(api, query):
    assert codes(api, query, v=None) == ["InvalidVariables"]


def test_a_large_variable_costs_for_each_use(api):
    uses = " ".join(f"a{n}: buckets(first: 1, prefix: $p) {{ __typename }}" for n in range(20))
    query = f"query ($p: String) {{ {uses} }}"

    assert cost(api, query, p="a" * 200) == cost(api, query, p="a") + 20 * 10
    assert codes(api, query, p="a" * 100_000) == ["QueryTooCostly"]


def test_a_long_alias_cannot_inflate_the_response(api):
    lists = " ".join(f"a{n}: types {{ fields {{ ...F }} }}" for n in range(5))
    query = f"{{ __schema {{ {lists} }} }} fragment F on __Field {{ {'a' * 30_000}: name }}"

    _, document = send(api, query)

    assert document["data"] is None
    assert [one["extensions"]["code"] for one in document["errors"]] == ["ResponseTooLarge"]


def test_an_empty_key_is_named(api, bucket):
    [error] = send(api, in_bucket(bucket, 'object(key: "") { size }'))[1]["errors"]
    assert "key cannot be empty" in error["message"]


def test_no_mutation_of_a_costly_request_runs(api, bucket):
    arguments = 'sourceBucket: "a", sourceKey: "k", bucket: "b", key: "k"'
    many = " ".join(f"a{n}: copyObject({arguments}) {{ key }}" for n in range(25))
    assert codes(api, f'mutation {{ deleteBucket(name: "{bucket}") {many} }}') == ["QueryTooCostly"]
    api.get(f"buckets/{bucket}", expect=200)


def test_the_cost_can_see_every_list():
    """Only a connection has lists, and only a field with `first` has a connection."""
    for name, kind in SCHEMA.type_map.items():
        assert not is_abstract_type(kind)
        if is_object_type(kind) and not name.startswith("__"):
            for field in kind.fields.values():
                assert name.endswith("Connection") or not is_list_type(
                    get_nullable_type(field.type)
                )
                is_connection = get_named_type(field.type).name.endswith("Connection")
                assert is_connection == ("first" in field.args)


def test_a_request_that_is_out_of_time_calls_no_further_service(api, bucket, monkeypatch):
    late = replace(config(), graphql=replace(config().graphql, timeout_s=-1))
    monkeypatch.setattr(calls, "config", lambda: late)
    assert codes(api, f'mutation {{ deleteBucket(name: "{bucket}") }}') == ["RequestTimeout"]
    api.get(f"buckets/{bucket}", expect=200)


def test_a_wrong_cursor_is_named(api):
    [error] = send(api, '{ buckets(after: "x") { nodes { name } } }')[1]["errors"]
    assert "`after`" in error["message"]


def test_an_internal_error_is_logged_and_masked(api, monkeypatch, caplog):
    async def failing(*_):
        raise KeyError("password=hunter2")

    monkeypatch.setattr(buckets, "own_rows", failing)
    before = metrics.graphql_errors.values.get(("InternalError",), 0)

    response = api.post("/graphql", NAMES, expect=200)

    assert response.json()["errors"][0]["extensions"] == {"code": "InternalError", "status": 500}
    assert b"hunter2" not in response.content
    assert "hunter2" in caplog.text
    assert metrics.graphql_errors.values[("InternalError",)] == before + 1


def test_the_console_loads_the_library_only_for_a_request():
    script = (
        "import sys, objstore_site.wsgi, objstore_site.urls;"
        "assert not {'strawberry', 'graphql'} & sys.modules.keys()"
    )
    subprocess.run([sys.executable, "-c", script], check=True)
