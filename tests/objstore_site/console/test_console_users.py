"""Who may make whom what in the console."""

from __future__ import annotations

import pytest
from django.contrib.auth.models import Group, Permission, User
from django.test import Client

from objstore_core.tenants.models import Audit
from tests.support.console import opened, save

pytestmark = pytest.mark.django_db


@pytest.fixture
def helper() -> Client:
    """Staff with every permission Django has for users and groups, and no superuser."""
    user = User.objects.create_user("helper", is_staff=True)
    user.user_permissions.set(Permission.objects.filter(content_type__app_label="auth"))
    client = Client()
    client.force_login(user)
    return client


def test_staff_cannot_make_itself_a_superuser(helper: Client) -> None:
    me = User.objects.get(username="helper")

    answer = helper.post(
        f"/admin/auth/user/{me.pk}/change/", {"username": "helper", "is_superuser": "on"}
    )

    assert answer.status_code == 403
    assert not User.objects.filter(is_superuser=True).exists()


def test_staff_cannot_set_the_password_of_others(helper: Client) -> None:
    other = User.objects.create_superuser("admin", password="before")
    new = {"password1": "correct horse", "password2": "correct horse", "usable_password": "true"}

    answer = helper.post(f"/admin/auth/user/{other.pk}/password/", new)

    assert answer.status_code == 403
    assert User.objects.get(username="admin").check_password("before")


def test_staff_adds_and_deletes_nobody(helper: Client) -> None:
    other = User.objects.create_user("other")

    assert helper.get("/admin/auth/user/add/").status_code == 403
    assert helper.post(f"/admin/auth/user/{other.pk}/delete/", {"post": "yes"}).status_code == 403


def test_staff_cannot_give_a_group_more_permissions(helper: Client) -> None:
    group = Group.objects.create(name="helpers")

    answer = helper.post(f"/admin/auth/group/{group.pk}/change/", {"name": "helpers"})

    assert answer.status_code == 403


def test_staff_sees_who_there_is(helper: Client) -> None:
    me = User.objects.get(username="helper")

    assert helper.get("/admin/auth/user/").status_code == 200
    assert helper.get(f"/admin/auth/user/{me.pk}/change/").status_code == 200


def test_who_logs_in_stands_in_nobodys_way(operator: Client) -> None:
    ann = User.objects.create_user("ann", is_staff=True)
    page = f"/admin/auth/user/{ann.pk}/change/"
    form = opened(operator, page)
    Client().force_login(ann)

    operator.post(page, form | {"email": "ann@example.org"})

    assert User.objects.get(username="ann").email == "ann@example.org"


def test_what_superusers_do_to_users_is_audited(operator: Client) -> None:
    new = {"password1": "correct horse", "password2": "correct horse", "usable_password": "true"}
    operator.post("/admin/auth/user/add/", {"username": "ann"} | new)
    ann = User.objects.get(username="ann")
    group = Group.objects.create(name="helpers")

    save(operator, f"/admin/auth/user/{ann.pk}/change/", is_staff="on", groups=[group.pk])
    operator.post(f"/admin/auth/user/{ann.pk}/password/", new)
    operator.post(f"/admin/auth/user/{ann.pk}/delete/", {"post": "yes"})

    told = Audit.objects.filter(actor="admin:operator", subject="ann").order_by("id")
    assert [(entry.action, entry.detail) for entry in told] == [
        ("auth_user.create", {}),
        ("auth_user.change", {"fields": ["Staff status", "Groups"]}),
        ("auth_user.change", {"fields": ["password"]}),
        ("auth_user.delete", {}),
    ]
