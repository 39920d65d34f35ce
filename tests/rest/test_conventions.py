"""What all routes share: authentication, JSON, errors, pages and the OpenAPI document."""

import re

import pytest
from django.contrib.staticfiles import finders
from django.test import Client
from drf_spectacular.drainage import GENERATOR_STATS
from drf_spectacular.validation import validate_schema

from core import clock
from rest.urls import ROUTES
from tenants.models import ApiToken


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
