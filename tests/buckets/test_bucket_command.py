"""`manage.py bucket`."""

from __future__ import annotations

import pytest
from django.core.management import CommandError

from buckets import control
from objstore_core.jobs.models import Change
from objstore_core.tenants import accounts
from tests.support.commands import run, run_json

pytestmark = pytest.mark.django_db


@pytest.fixture(autouse=True)
def photos() -> None:
    for tenant in ("acme", "other"):
        owner = accounts.create_tenant(tenant).tenant.id
        control.create(owner, f"{tenant}-photos", region="us-east-1", documents={"acl": "private"})


def test_buckets_are_listed_by_tenant():
    assert [one["name"] for one in run_json("bucket", "list")] == ["acme-photos", "other-photos"]
    assert [one["tenant"] for one in run_json("bucket", "list", "--tenant", "other")] == ["other"]


def test_a_bucket_is_shown_with_its_documents():
    shown = run_json("bucket", "show", "acme-photos")

    assert (shown["versioning"], shown["documents"]) == ("never enabled", {"acl": "private"})


def test_what_is_set_holds_for_the_next_request():
    before = control.get("acme-photos")

    set_to = run_json("bucket", "set", "acme-photos", "--storage-policy", "rep-3")
    run("bucket", "set", "acme-photos", "--ack", "strict")

    after = control.get("acme-photos")
    assert set_to["storage_policy"] == "rep-3"
    assert (after.storage_policy, after.ack) == ("rep-3", "strict")
    assert after.revision > before.revision
    assert Change.objects.filter(kind="configuration", body__row__ack="strict").exists()


@pytest.mark.parametrize(
    ("arguments", "says"),
    [
        (["show", "none"], "There is no bucket none"),
        (["set", "acme-photos"], "Specify --"),
        (["set", "acme-photos", "--storage-policy", "raid"], "A storage policy must be"),
        (["set", "acme-photos", "--ack", "never"], "invalid choice"),
    ],
)
def test_what_cannot_be_is_one_sentence(arguments: list[str], says: str):
    with pytest.raises(CommandError, match=says):
        run("bucket", *arguments)

    assert control.get("acme-photos").storage_policy == "ec-6-3"
