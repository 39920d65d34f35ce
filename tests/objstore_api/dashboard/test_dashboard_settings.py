"""A bucket's settings pages without a browser."""

import re
from urllib.parse import quote

import pytest

from objstore_features.events.models import EventTarget
from tests.support.console import opened, save
from tests.support.in_process.logins import logged_in


@pytest.fixture
def ui(api):
    return logged_in(api)


def put(api, bucket, *keys, body=b"data", **headers):
    for key in keys:
        api.put(f"buckets/{bucket}/objects/{quote(key)}", body, headers=headers, expect=200)


@pytest.mark.parametrize("part", ["cors", "lifecycle", "replication", "notifications"])
def test_a_rule_is_added_saved_unchanged_and_deleted(api, ui, versioned, part):
    EventTarget.objects.create(name=versioned, kind="webhook", tenant=api.tenant)
    tagged = {"prefix": " a/", "tags_name": "a=b", "tags_value": "c"}
    given = {
        "cors": {"allowed_origins": "https://a.example/, https://b.example"},
        "lifecycle": tagged | {"transitions-0-storage_class": "GLACIER", "transitions-0-days": 0},
        "replication": tagged | {"bucket": api.new_bucket("Enabled")},
        "notifications": {"target": versioned, "suffix": ".jpg"},
    }[part]
    url, saved = f"/ui/buckets/{versioned}/{part}/", []
    for editor, changes in ((f"{url}?rule=new", given), (f"{url}?rule=0", {})):
        response = save(ui, editor, **changes)
        if part == "lifecycle":
            digest = response.context["digest"]
            assert "Not saved yet" in save(ui, editor, **changes, previewed=digest, id="other").text
            response = save(ui, editor, **changes, previewed=digest)
        assert "Saved the rule" in response.text, response.context["form"].errors
        saved.append(api.get(f"buckets/{versioned}/{part}", expect=200).json())
    assert saved[0] == saved[1]
    assert ui.post(url, {"remove": 0, "etag": '"stale"'}).status_code == 412
    assert "No rules yet" in save(ui, url, remove=0).text


def test_settings_and_tags_are_saved(api, ui, bucket):
    url, tag = f"/ui/buckets/{bucket}/", {"tags_name": "team", "tags_value": "red"}
    put(api, bucket, "a")
    etag = opened(ui, f"{url}settings/")["etag"][0]
    ui.post(f"{url}settings/", {"part": "versioning", "enabled": "on", "etag": etag})
    stale = ui.post(f"{url}settings/", {"part": "versioning", "etag": etag})
    assert "changed after you opened" in stale.text
    assert api.get(f"buckets/{bucket}/versioning").json()["enabled"]
    ui.post(f"{url}settings/", {"part": "tags", **tag})
    ui.post(f"{url}object/?key=a", tag)
    for path in ("tags", "object-tags/a"):
        assert api.get(f"buckets/{bucket}/{path}").json() == {"tags": {"team": "red"}}


def test_a_policy_or_grant_marks_the_bucket_public(ui, bucket):
    url, mark = f"/ui/buckets/{bucket}/", "Public</span>"
    for name in ui.get(f"{url}policy/").context["examples"]:
        assert ": saved" in save(ui, f"{url}policy/?example={name}", part="policy").text
    assert mark in ui.get("/ui/buckets/").text
    assert "Denied" in ui.post(f"{url}policy/explain/", {"action": "s3:GetObject", "key": "a"}).text
    for text in ("{", "[]", "[" * 9999, '{"Id": "a", "Id": "b"}', '{"Statement": NaN}'):
        assert "alert-danger" in save(ui, f"{url}policy/", part="policy", text=text).text
    assert mark not in save(ui, f"{url}policy/", part="policy", text="").text
    everyone = "http://acs.amazonaws.com/groups/global/AllUsers"
    assert mark in save(ui, f"{url}permissions/?rule=new", type=everyone, permission="READ").text


def test_an_operator_reaches_the_settings_of_a_suspended_tenants_bucket(api, operator, versioned):
    put(api, versioned, "classified-key")
    operator.patch(f"tenants/{api.tenant.name}", {"suspended": True}, expect=200)
    ui = logged_in(operator)

    landing = ui.get(f"/ui/buckets/{versioned}/", follow=True)

    assert landing.request["PATH_INFO"] == f"/ui/buckets/{versioned}/settings/"
    assert b"The tenant is suspended" in landing.content
    for tab in re.findall(rf'href="(/ui/buckets/{versioned}/\w+/)"', landing.content.decode()):
        page = ui.get(tab)
        assert (page.status_code, b"classified" in page.content) == (200, False), tab
