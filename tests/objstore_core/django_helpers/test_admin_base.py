"""Forms of the admin change what was seen; lists answer what their filters ask."""

from __future__ import annotations

import pytest
from django.test import Client

from objstore_core.base.names import new_id
from objstore_core.jobs import control
from objstore_core.jobs.models import JobFamily
from objstore_core.tenants import accounts, credentials
from objstore_core.tenants.models import AccessKey
from storage_nodes.models import Drive, Node, Zone
from tests.support.console import opened, save

pytestmark = pytest.mark.django_db

REFUSAL = b"This record has changed since you opened it"


def test_a_page_from_before_somebody_elses_change_saves_nothing(operator: Client) -> None:
    key = accounts.create_tenant("acme").access_key
    page = f"/admin/tenants/accesskey/{key}/change/"
    form = opened(operator, page)
    credentials.disable(key)

    answer = operator.post(
        page, form | {"expires_at_0": "2030-01-01", "expires_at_1": "00:00"}, follow=True
    )

    assert REFUSAL in answer.content
    row = AccessKey.objects.get(pk=key)
    assert (row.enabled, row.expires_at) == (False, None)


def test_a_form_with_mistakes_still_holds_what_was_seen(operator: Client) -> None:
    made = accounts.create_tenant("acme")
    page = f"/admin/tenants/tenant/{made.tenant.id}/change/"
    form = opened(operator, page)
    accounts.suspend("acme")

    mistaken = operator.post(page, form | {"email": "zzz"})
    shown = mistaken.context["adminform"].form["shown"].value()

    assert shown == form["shown"][0]


def test_the_setting_of_a_paused_family_does_not_resume_it(operator: Client) -> None:
    control.set_family("usage", interval_s=60)
    page = "/admin/jobs/jobfamily/usage/change/"
    form = opened(operator, page)
    control.pause_family("usage")

    answer = operator.post(page, form | {"interval_s": "90"}, follow=True)

    assert REFUSAL in answer.content
    family = JobFamily.objects.get(pk="usage")
    assert (family.paused, family.interval_s) == (True, 60)


def test_what_the_store_writes_meanwhile_stands_in_nobodys_way(operator: Client) -> None:
    node = Node.objects.create(id=new_id(), name="n", zone=Zone.objects.create(name="z"))
    drive = Drive.objects.create(uuid=new_id(), node=node, path="/d")
    page = f"/admin/storage_nodes/drive/{drive.pk}/change/"
    form = opened(operator, page)
    Drive.objects.update(free_bytes=7)

    operator.post(page, form | {"weight": "3"})

    drive.refresh_from_db()
    assert (drive.weight, drive.free_bytes) == (3, 7)


def test_a_node_is_given_another_zone(operator: Client) -> None:
    here, there = Zone.objects.create(name="here"), Zone.objects.create(name="there")
    node = Node.objects.create(id=new_id(), name="n", zone=here)

    save(operator, f"/admin/storage_nodes/node/{node.pk}/change/", zone=there.pk)

    node.refresh_from_db()
    assert node.zone == there


@pytest.mark.parametrize(
    "question",
    [
        "objects/version/?key__regex=(a*)(a*)%5C1%5C2b",
        "objects/version/?key__contains=a",
        "objects/version/?etag=x",
        "buckets/bucket/?name=%00",
        "tenants/audit/?at__year=99999",
        "tenants/accesskey/?user__name__startswith=a",
        "auth/user/?username__regex=a",
    ],
)
def test_questions_that_no_filter_asks_are_refused(operator: Client, question: str) -> None:
    assert operator.get(f"/admin/{question}").status_code == 400
