"""Every model is in the admin, and its list can be looked at and searched."""

from __future__ import annotations

import pytest
from django.apps import apps
from django.contrib import admin
from django.db.models import Model
from django.test import Client
from django.urls import reverse

from objstore_core.tenants import accounts
from tests.support.console import save
from tests.support.repository import PACKAGES

OURS = [config for config in apps.get_app_configs() if config.name.partition(".")[0] in PACKAGES]
MODELS = sorted(
    (model for config in OURS for model in config.get_models()), key=lambda m: m._meta.label
)


def _list_of(model: type[Model]) -> str:
    return reverse(f"admin:{model._meta.app_label}_{model._meta.model_name}_changelist")


@pytest.mark.parametrize("model", MODELS, ids=lambda model: model._meta.label)
def test_every_model_is_in_the_admin(model: type[Model]) -> None:
    assert admin.site.is_registered(model)


@pytest.mark.parametrize("model", MODELS, ids=lambda model: model._meta.label)
def test_its_list_opens_and_can_be_searched(model: type[Model], operator: Client) -> None:
    if not admin.site.is_registered(model):
        pytest.skip("named by the test above")

    answer = operator.get(_list_of(model), {"q": "nothing"})

    assert answer.status_code == 200


@pytest.mark.parametrize("model", MODELS, ids=lambda model: model._meta.label)
def test_an_impossible_row_is_not_there(model: type[Model], operator: Client) -> None:
    answer = operator.get(f"{_list_of(model)}%00/change/")

    assert answer.status_code == 302  # to the index, which says so


def test_what_commands_refuse_is_refused_here(operator: Client) -> None:
    made = accounts.create_tenant("acme")
    tenant = reverse("admin:tenants_tenant_change", args=[made.tenant.id])
    user = reverse("admin:tenants_accountuser_change", args=[made.user.id])

    wrong = save(operator, tenant, email="zzz")
    assert b"is not an e-mail address" in wrong.content
    wrong = save(operator, tenant, display_name="a" * 256)
    assert b"A display name must be at most 255 characters" in wrong.content
    wrong = save(operator, user, policy='{"a": 1}')
    assert b"Invalid policy" in wrong.content
    save(operator, tenant, email="a@b.c", name="other")
    assert [(one.name, one.email) for one in accounts.tenants()] == [("acme", "a@b.c")]


@pytest.mark.parametrize(
    "value",
    ["[" * 100_000, "[" * 500 + "]" * 500, "9" * 5000, "9" * 400, "NaN", '"\\ud800"', '"\\u0000"'],
    ids=["endless", "deep", "huge", "large", "no number", "half a character", "zero"],
)
def test_a_policy_nobody_could_read_back_is_refused(operator: Client, value: str) -> None:
    made = accounts.create_tenant("acme")
    page = reverse("admin:tenants_accountuser_change", args=[made.user.id])
    statement = f'{{"Effect": "Allow", "Action": "*", "Resource": "*", "Sid": {value}}}'

    answer = save(operator, page, policy=f'{{"Statement": [{statement}]}}')

    assert answer.status_code == 200
    assert "policy" in answer.context["adminform"].form.errors


@pytest.mark.parametrize("term", ["a%00b", "%ED%A0%80/a", "9" * 5000])
def test_odd_terms_find_nothing(operator: Client, term: str) -> None:
    for model in MODELS:
        assert operator.get(f"{_list_of(model)}?q={term}").status_code == 200


def test_strangers_are_sent_to_the_login(db: None) -> None:
    answer = Client().get("/admin/")

    assert answer.status_code == 302
    assert answer["Location"].startswith("/admin/login/")


def test_the_admin_has_its_style_sheets(db: None) -> None:
    assert Client().get("/static/admin/css/base.css").status_code == 200
