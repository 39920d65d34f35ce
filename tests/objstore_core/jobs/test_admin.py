"""The admin pages of tenants, buckets and jobs."""

from __future__ import annotations

import pytest
from django.apps import apps
from django.contrib import admin
from django.contrib.auth.models import Permission, User
from django.test import Client

from buckets import control
from objstore_core.jobs.catalogue import USAGE
from objstore_core.jobs.models import Job, JobFamily
from objstore_core.tenants import accounts
from objstore_core.tenants.models import Audit, Tenant
from tests.support.console import save
from tests.support.work import job, owe

pytestmark = pytest.mark.django_db

MODELS = [
    model
    for label in ("tenants", "buckets", "jobs")
    for model in apps.get_app_config(label).get_models()
]


@pytest.fixture
def rows() -> None:
    tenant = accounts.create_tenant("acme").tenant
    bucket = control.create(tenant.id, "photos", region="r", documents={"acl": "private"})
    owe(USAGE, "s")
    JobFamily.objects.create(name="usage")
    assert bucket.documents


@pytest.mark.parametrize("model", MODELS, ids=lambda model: model.__name__)
@pytest.mark.usefixtures("rows")
def test_every_model_is_listed_searched_and_shown(operator: Client, model: type):
    page = f"/admin/{model._meta.app_label}/{model._meta.model_name}/"

    assert operator.get(page).status_code == 200
    assert model in admin.site._registry  # some are registered only when the URLs are loaded
    assert operator.get(page, {"q": "x"}).status_code == 200
    first = model.objects.first()
    if first is not None:
        assert operator.get(f"{page}{first.pk}/change/").status_code == 200


@pytest.mark.parametrize(
    ("action", "state"), [("pause", "paused"), ("retry", "ready"), ("resume", "ready")]
)
def test_actions_change_the_chosen_jobs(operator: Client, action: str, state: str):
    one = owe(USAGE, "s")
    if action == "resume":
        Job.objects.filter(pk=one).update(state="paused")

    operator.post("/admin/jobs/job/", {"action": action, "_selected_action": [str(one)]})

    assert job(one).state == state


def test_cancel_finishes_the_chosen_jobs(operator: Client):
    one = owe(USAGE, "s")

    operator.post("/admin/jobs/job/", {"action": "cancel", "_selected_action": [str(one)]})

    assert not Job.objects.filter(pk=one).exists()


def test_what_is_done_to_jobs_is_audited(operator: Client):
    one, other = owe(USAGE, "a"), owe(USAGE, "b")

    for chosen in ([one], [one, other]):
        operator.post(
            "/admin/jobs/job/", {"action": "retry", "_selected_action": list(map(str, chosen))}
        )

    first, second = Audit.objects.filter(actor="admin:operator", action="job.retry").order_by("id")
    assert (first.subject, second.subject) == (str(one), "2 jobs")
    assert second.detail["changed"] == 2
    assert set(second.detail["jobs"]) == {str(one), str(other)}


def test_families_are_paused_and_resumed(operator: Client):
    JobFamily.objects.bulk_create([JobFamily(name="usage"), JobFamily(name="seal", paused=True)])

    for action, name in (("pause", "usage"), ("resume", "seal")):
        operator.post("/admin/jobs/jobfamily/", {"action": action, "_selected_action": [name]})

    assert [row.name for row in JobFamily.objects.filter(paused=True)] == ["usage"]
    told = Audit.objects.filter(actor="admin:operator").order_by("id")
    assert [(entry.action, entry.subject) for entry in told] == [
        ("family.pause", "usage"),
        ("family.resume", "seal"),
    ]


def test_who_may_only_look_cannot_act():
    one = owe(USAGE, "s")
    reader = User.objects.create_user("reader", is_staff=True)
    reader.user_permissions.add(Permission.objects.get(codename="view_job"))
    client = Client()
    client.force_login(reader)

    client.post("/admin/jobs/job/", {"action": "pause", "_selected_action": [str(one)]})

    assert job(one).state == "ready"


def test_history_cannot_be_changed(operator: Client):
    accounts.create_tenant("acme")
    entry = Audit.objects.latest("id")

    answer = operator.post(f"/admin/tenants/audit/{entry.pk}/change/", {"actor": "nobody"})

    assert answer.status_code == 403


def test_an_edit_in_the_admin_is_audited(operator: Client):
    made = accounts.create_tenant("acme")

    save(operator, f"/admin/tenants/tenant/{made.tenant.id}/change/", suspended="on")

    assert Tenant.objects.get(pk=made.tenant.id).suspended
    entry = Audit.objects.get(actor="admin:operator", action="tenant.change")
    assert (entry.subject, entry.detail) == ("acme", {"fields": ["Suspended"]})
