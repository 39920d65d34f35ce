"""What all routes share: authentication, JSON, errors, pages and the OpenAPI document."""

import re

import pytest
from django.contrib.staticfiles import finders
from django.test import Client
from drf_spectacular.drainage import GENERATOR_STATS
from drf_spectacular.validation import validate_schema

from objstore_api.rest.urls import ROUTES
from objstore_core.base import clock
from objstore_core.tenants.models import ApiToken


@pytest.mark.parametrize(
    "change", [{"revoked": True}, {"expires_at": clock.now()}, {"digest": "another"}]
)
def test_an_invalid_token_gets_a_challenge(api, change):
    assert api.get("me/").json()["tenant"] == api.tenant.name
    ApiToken.objects.filter(pk=api.token.pk).update(**change)

    refused = api.get("me", expect=401)
    assert refused["Content-Type"] == "application/problem+json"
    assert refused["WWW-Authenticate"].startswith("Bearer")


def test_only_an_operator_chooses_a_tenant(api, other, operator):
    chosen = {"X-Objstore-Tenant": api.tenant.name}

    assert operator.get("me", headers=chosen).json()["tenant"] == api.tenant.name
    assert other.get("me", headers=chosen).status_code == 403


def test_the_openapi_document_describes_every_route(site):
    schema = Client().get("/api/v1/schema/?format=json").json()

    validate_schema(schema)
    assert len(schema["paths"]) == len(ROUTES)
    assert not GENERATOR_STATS, "drf-spectacular printed warnings"


def test_the_reference_is_served_locally(site):
    page = Client().get("/api/v1/docs/").text
    files = re.findall(r'"/static/([^"]+)"', page)

    assert files
    assert all(map(finders.find, files))
    assert "://" not in page


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_json_is_read_as_editors_save_it_and_curl_sends_it(api, bucket, encoding):
    body = '{\r\n"tags": {"é": ""}}\r\n'.encode(encoding)
    form = {"Content-Type": "application/x-www-form-urlencoded"}

    assert api.put(f"buckets/{bucket}/tags", body, headers=form).json() == {"tags": {"é": ""}}


def test_bad_json_is_refused_with_the_reason(api, bucket):
    for body, reason in {
        b"[" * 100_000: "deeper than 16",
        b"[" * 18 + b"]" * 18: "deeper than 16",
        b" " * 3_000_000: "at most",
        b'{"a": 1, "a": 2}': "twice",
        b'"\\ud800"': "surrogate",
        b"NaN": "finite",
        b"null": "No data",
        b'{"rule": []}': "rule: Unknown field",
        b'{"rules": [{"allowed_methods": ["GET"]}]}': "rules[0].allowed_origins: ",
    }.items():
        assert reason in api.put(f"buckets/{bucket}/cors", body).json()["detail"]


def test_lists_are_paged_and_compressed(api):
    names = sorted(api.new_bucket() for _ in range(5))
    first = api.get("buckets", limit=3).json()
    last = api.get("buckets", cursor=first["next_cursor"]).json()

    assert [one["name"] for one in first["results"] + last["results"]] == names
    assert last["next_cursor"] is None
    assert api.get("users", cursor=first["next_cursor"]).json()["errors"][0]["field"] == "cursor"
    assert api.get("buckets", headers={"Accept-Encoding": "gzip"})["Content-Encoding"] == "gzip"
