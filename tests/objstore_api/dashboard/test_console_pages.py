"""The overview, jobs and access pages and the admin's forms, without a browser."""

import csv
from io import StringIO

import pytest
from django.contrib.auth.models import Permission, User
from django.test import Client
from django.urls import reverse

from buckets.models import Bucket
from objects.models import Extent, Version
from objstore_api.dashboard.pages import logs
from objstore_core.base.names import random_hex
from objstore_core.base.observability import metrics
from objstore_core.jobs.models import Job
from objstore_core.tenants import audit
from objstore_core.tenants.iam.built_in import BUILT_IN
from objstore_core.tenants.iam.models import IamGroup, IamRole, ManagedPolicy, OidcProvider
from objstore_core.tenants.models import AccessKey, AccountUser, ConsoleAccount
from storage_nodes.models import Segment
from tests.support.console import opened, save
from tests.support.in_process.aws import trust
from workers.runtime import gauges

LISTS = ["", "tokens/", "users/", "accounts/", "audit/", "audit/?format=csv", "failures/"]
ALLOW = '{"Statement": {"Effect": "Allow", "Action": "s3:*", "Resource": "*"}}'
FORMS = ["keys/new/", "tokens/new/", "users/new/", "accounts/new/"]


def session(user=None, role="tenant_admin", **flags):
    client = Client()
    client.user = User.objects.create(username=random_hex(8), **flags)
    if user:
        ConsoleAccount.objects.create(login=client.user, user=user, role=role)
    client.force_login(client.user, "django.contrib.auth.backends.ModelBackend")
    return client


@pytest.fixture
def root(api):
    return session(api.user, is_staff=True, is_superuser=True)


def test_a_tenant_sees_nothing_of_another(site, api, other, root, bucket):
    mine, foreign = session(api.user), other.new_bucket()
    session(other.user)
    api.s3("GET", f"/{bucket}/missing")
    other.s3("GET", f"/{foreign}/missing")
    site.flush_activity()
    for path in LISTS + FORMS:
        response = mine.get(f"/ui/access/{path}")
        text = response.getvalue().decode()
        assert response.status_code == 200
        assert (bucket if "audit" in path or "fail" in path else api.tenant.name) in text
        assert other.tenant.name not in text
        assert foreign not in text
        assert other.tenant.name in root.get(f"/ui/access/{path}").getvalue().decode()
    overview = mine.get("/ui/").context
    assert (overview["buckets"], overview["charts"][0]["summary"]) == (1, "1 in total")
    assert "health" not in overview


def test_only_operators_see_what_requests_wait_for(api, root, monkeypatch):
    totals = {
        "objstore_buffer_limit_bytes": {("writes",): 2048},
        "objstore_buffer_used_bytes": {("writes",): 1024},
        "objstore_queued_requests": {("writes",): 7, ("reads",): 1},
        "objstore_queue_wait_seconds": {("writes",): [1, 3, 0.5]},
    }
    monkeypatch.setattr(metrics, "totals", lambda directory: totals)
    text = root.get("/ui/cluster/memory/").text
    for shown in ("1\xa0KiB of 2\xa0KiB", "waits for memory to write to the drives", "125 ms"):
        assert shown in text
    assert session(api.user).get("/ui/cluster/memory/").status_code == 403


def test_limits_are_edited_in_the_dashboard_and_the_admin(api, root, bucket):
    mine, key = session(api.user), api.signer.access_key
    api.s3("PUT", f"/{bucket}/a", b"x" * 1024)
    page = f"/ui/buckets/{bucket}/limits/"
    assert "Give a size" in mine.post(page, {"quota_bytes": "lots"}).text
    mine.post(page, {"quota_bytes": "2 kb", "rate_limit": "1"})
    assert "1\xa0KiB of 2\xa0KiB" in mine.get(f"/ui/buckets/{bucket}/settings/").text
    mine.post(f"/ui/access/keys/{key}/limits/", {"rate_limit": "5/s"})
    assert AccessKey.objects.get(pk=key).rate_limit == 5
    assert "role operator" in mine.post("/ui/access/limits/", {"quota_objects": "9"}).text

    root.post(reverse("admin:tenant_limits", args=[api.tenant.pk]), {"quota_objects": "1,000"})
    assert "1 of 1,000 objects" in mine.get("/ui/access/limits/").text
    shown = root.get(reverse("admin:tenants_tenant_change", args=[api.tenant.pk]))
    assert "1 of 1,000 objects" in shown.text
    row = Bucket.objects.get(name=bucket)
    root.post(reverse("admin:bucket_limits", args=[row.pk]), {"quota_bytes": ""})
    root.post(reverse("admin:access_key_limits", args=[key]), {"rate_limit": "none"})
    assert not Bucket.objects.filter(name=bucket, quota_bytes__isnull=False).exists()
    assert AccessKey.objects.get(pk=key).rate_limit is None


def test_a_tenant_cannot_change_another(api, other):
    mine, key = session(api.user), other.user.keys.first().pk
    assert mine.post("/ui/access/", {"do": "delete", "item": key}).status_code == 404
    assert mine.post(f"/ui/access/keys/{key}/edit/", {"keep_s": 0}).status_code == 404
    assert "valid choice" in mine.post("/ui/access/keys/new/", {"user": other.user.pk}).text


@pytest.mark.parametrize(
    ("role", "paths"),
    [
        ("tenant_admin", ["jobs", "jobs/schedule", "cluster", "cluster/what-if", "access/tenants"]),
        ("tenant_user", ["access/audit", "access/failures", "access/accounts/new"]),
    ],
)
def test_pages_need_their_role(api, role, paths):
    client = session(api.user, role)
    assert client.get("/ui/").status_code == 200
    for path in paths:
        assert (
            client.get(f"/ui/{path}/").status_code == client.post(f"/ui/{path}/").status_code == 403
        )


def test_users_and_credentials_are_created_edited_and_deleted(api):
    client = session(api.user)
    save(client, "/ui/access/users/new/", name="app", allow=["read"])
    user = api.tenant.users.get(name="app")
    issued = save(
        client,
        "/ui/access/tokens/new/",
        name="<i>",
        user=user.pk,
        scopes=["read"],
        buckets="one, two",
        expires=30,
    )
    listed = client.get("/ui/access/tokens/").text
    assert issued.context["secrets"]["Token"] not in listed
    assert "<i>" not in listed
    assert user.tokens.get(expires_at__isnull=False).buckets == ["one", "two"]
    edit = f"/ui/access/users/{user.pk}/edit/"
    assert "Invalid JSON" in save(client, edit, policy="[" * 5000).text
    save(client, edit, suspended="on")
    assert api.tenant.users.get(suspended=True).policy == user.policy
    client.post("/ui/access/users/", {"do": "delete", "item": user.pk})
    assert not api.tenant.users.filter(name="app").exists()


def test_the_export_is_filtered_complete_and_text(api, monkeypatch):
    monkeypatch.setattr(logs, "EXPORT_BATCH", 2)
    subjects = ["=1+1", "\t@SUM(A1)", "-2", "007", '+"é",\n=1']
    for subject in subjects:
        audit.record("ann", "odd", subject, tenant_id=api.tenant.id)
    audit.record("ann", "odd", "for operators only")
    response = session(api.user).get("/ui/access/audit/?format=csv&action=odd&until=9999-12-31")
    rows = csv.DictReader(StringIO(response.getvalue().decode("utf-8-sig")))
    assert [row["subject"] for row in rows] == [f"'{one}" for one in reversed(subjects)]


@pytest.mark.parametrize(
    "path",
    [
        "?range=x",
        "jobs/?type=x",
        "access/audit/?cursor=x",
        "access/failures/?q=%00",
        "cluster/what-if/?drive=x",
    ],
)
def test_bad_parameters_are_refused(root, path):
    assert root.get(f"/ui/{path}").status_code == 400


def test_a_failed_job_is_reported_and_can_be_operated(root):
    job = Job.objects.create(family="scrub", key="x", state="failed", last_error="Disk <error>")
    assert "/ui/jobs/?state=failed" in root.get("/ui/").text
    assert "Disk &lt;error&gt;" in root.get("/ui/jobs/?state=failed").text
    for action, state in (("retry", "ready"), ("pause", "paused"), ("resume", "ready")):
        root.post("/ui/jobs/", {"do": action, "job": job.pk})
        assert Job.objects.get(pk=job.pk).state == state


def test_the_admin_creates_a_tenant_with_a_user_key_and_bucket(root):
    assert "Secret key" in save(root, "/admin/tenants/tenant/add/", name="acme").text
    tenant = AccountUser.objects.get(tenant__name="acme").tenant
    save(root, "/admin/tenants/accountuser/add/", tenant=tenant.pk, name="app")
    user = tenant.users.get(name="app")
    save(root, "/admin/tenants/accesskey/add/", user=user.pk)
    rotated = root.post(
        "/admin/tenants/accesskey/", {"action": "rotate", "_selected_action": user.keys.get().pk}
    )
    assert AccessKey.objects.get(user=user, enabled=True).pk in rotated.text
    assert (
        "errornote" in save(root, "/admin/buckets/bucket/add/", tenant=tenant.pk, name="a/acl").text
    )
    save(root, "/admin/buckets/bucket/add/", tenant=tenant.pk, name="acme-data")
    assert tenant.buckets.get().name == "acme-data"


def test_the_admin_configures_a_bucket(root, other):
    bucket, target = other.new_bucket(), other.new_bucket("Enabled")
    base = f"/admin/buckets/bucket/{Bucket.objects.get(name=bucket).pk}/configure"
    stale = opened(root, f"{base}/lifecycle/")
    for part, given, expected in (
        ("versioning", {"enabled": "on"}, "Enabled"),
        ("storage", {"ack": "strict"}, "strict"),
        ("acl", {"canned": "public-read"}, "AllUsers"),
        ("lifecycle", {"rules": '[{"prefix": "logs/", "expiration_days": 30}]'}, "logs/"),
        ("replication", {"rules": f'[{{"destination": "arn:aws:s3:::{target}"}}]'}, target),
    ):
        for changes in (given, {}):
            assert "Saved." in save(root, f"{base}/{part}/", **changes).text, part
            assert expected in other.get(f"buckets/{bucket}/{part}").text
    assert "has changed" in root.post(f"{base}/lifecycle/", stale).text
    save(root, f"{base}/lifecycle/", rules="")
    other.get(f"buckets/{bucket}/lifecycle", expect=404)


def test_the_admin_shows_sizes_and_restores_a_version(root, api, versioned):
    for body in (b"old", b"newer"):
        api.put(f"buckets/{versioned}/objects/a", body)
    assert "8\N{NO-BREAK SPACE}B" in root.get(f"/admin/buckets/bucket/?q={versioned}").text
    old = Version.objects.get(bucket__name=versioned, size=3)
    root.post("/admin/objects/version/", {"action": "restore", "_selected_action": old.pk})
    assert api.get(f"buckets/{versioned}/objects/a").getvalue() == b"old"


def test_only_superusers_create_credentials_or_configure_buckets(bucket):
    staff = session(is_staff=True)
    staff.user.user_permissions.set(Permission.objects.all())
    acl = f"buckets/bucket/{Bucket.objects.get(name=bucket).pk}/configure/acl/"
    for path in ("tenants/accesskey/add/", acl):
        assert staff.post(f"/admin/{path}").status_code == 403


@pytest.mark.parametrize(
    ("kind", "model", "new", "change"),
    [
        ("groups", IamGroup, {"name": "<g>"}, {"inline_policies": f'{{"p": {ALLOW}}}'}),
        ("roles", IamRole, {"name": "<r>"}, {"attached_policies": next(iter(BUILT_IN))}),
        (
            "policies",
            ManagedPolicy,
            {"name": "<p>", "document": ALLOW.replace("s3:", "s3:Get")},
            {"document": ALLOW},
        ),
        ("providers", OidcProvider, {"url": "<u>", "client_ids": "a"}, {"client_ids": "b\r\nc"}),
    ],
)
@pytest.mark.parametrize("site_name", ["dashboard", "admin"])
def test_iam_entities_are_created_edited_and_deleted(
    api, root, site_name, kind, model, new, change
):
    start = f"/ui/access/{kind}/"
    adding, editing, deleting = "new/", "edit/", ("do", "delete", "item")
    if site_name == "admin":
        start = reverse(f"admin:tenants_{model._meta.model_name}_changelist")
        adding, editing, deleting = "add/", "change/", ("action", "remove", "_selected_action")
    rows, new = model.objects.filter(tenant=api.tenant), new | {"tenant": api.tenant.pk}
    assert "characters" in save(root, start + adding, **new).text
    assert not rows.exists()

    valid = {"url": "https://idp.test"} if "url" in new else {"name": "valid"}
    if model is IamRole:
        assert "does not exist" in save(root, start + adding, **new | valid).text
        valid["trust_policy"] = trust(api.new_user().user.arn)
    listed = save(root, start + adding, **new | valid).text
    before = rows.get()
    assert before.arn in listed
    save(root, f"{start}{before.pk}/{editing}")
    assert rows.get().revision == before.revision
    save(root, f"{start}{before.pk}/{editing}", **change)
    assert rows.get().revision > before.revision

    root.post(start, {deleting[0]: deleting[1], deleting[2]: before.pk})
    assert not rows.exists()


def test_the_admin_attaches_a_policy_to_a_user(api, root):
    user, arn = api.new_user().user, next(iter(BUILT_IN))
    save(root, reverse("admin:user_policies", args=[user.pk]), attached_policies=arn)

    assert arn in root.get(reverse("admin:tenants_accountuser_change", args=[user.pk])).text


def test_lost_objects_are_named_to_operators_only(api, s3, root, bucket):
    for key in ("broken-object", "intact-object"):
        s3.put_object(Bucket=bucket, Key=key, Body=bytes(1000))
    extent = Extent.objects.get(version__bucket__name=bucket, version__key="broken-object")
    segment = Segment.objects.filter(pk=extent.segment_id)
    segment.update(lost_ranges=[extent.offset + 100, extent.offset + 200])
    try:
        gauges._publish_losses()
        assert metrics.lost_objects.values["version",] == 1
        assert "1 object version cannot be read" in root.get("/ui/").text
        for path in ("/ui/cluster/what-if/", "/api/v1/cluster/lost-objects"):
            text = root.get(path).text
            assert ("broken-object" in text, "intact-object" in text) == (True, False)
            assert session(api.user).get(path).status_code == 403
    finally:
        segment.update(lost_ranges=None)


def test_only_operators_see_where_the_bytes_are(api, root):
    assert "<code>objstore cluster reclaim</code>" in root.get("/ui/cluster/space/").text
    assert session(api.user).get("/ui/cluster/space/").status_code == 403
