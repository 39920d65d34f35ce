"""The dashboard's bucket pages without a browser, and tenant isolation on all its routes."""

import io
import re
import zipfile
from urllib.parse import quote

import pytest
from django.test import Client

from objstore_api.dashboard.pages.buckets import downloads, selection
from objstore_api.dashboard.urls import urlpatterns
from objstore_core.base.names import new_id
from objstore_core.django_helpers import statements
from tests.support.in_process.logins import logged_in


@pytest.fixture
def ui(api):
    return logged_in(api)


def put(api, bucket, *keys, body=b"data", **headers):
    for key in keys:
        api.put(f"buckets/{bucket}/objects/{quote(key)}", body, headers=headers, expect=200)


def keys_of(api, bucket):
    return [row["key"] for row in api.get(f"buckets/{bucket}/objects").json()["results"]]


@pytest.mark.parametrize("who", ["anonymous", "other tenant", "user without rights"])
def test_no_route_shows_or_changes_what_belongs_to_others(api, other, versioned, who):
    put(api, versioned, "known", "classified-key", body=b"classified-body")
    api.put(f"buckets/{versioned}/tags", {"tags": {"a": "classified-tag"}}, expect=200)
    access_key = api.get("access-keys").json()["results"][0]["access_key"]
    client = Client()
    if who != "anonymous":
        client = logged_in(other if who == "other tenant" else api.new_user())
        session = client.session
        session["dashboard_tenant"] = api.tenant.name
        session.save()
    values = {"bucket": versioned, "tenant": api.tenant.name, "user": api.user.name}
    values |= {"access_key": access_key, "token_id": api.token.id}
    form = values | {"key": "known", "version": "null:known", "part": "versioning", "expires": 60}
    form |= {"name": "New", "operation": "move", "action": "s3:GetObject"}
    changes = statements.one("SELECT count(*) FROM change")

    def example(match):
        return str(values.get(match[2], new_id() if match[1] == "uuid" else 1))

    for route in urlpatterns:
        url = "/ui/" + re.sub(r"<(?:(\w+):)?(\w+)>", example, str(route.pattern))
        responses = [client.get(url, {"key": "known", "tenant": api.tenant.name})]
        if versioned in url:
            responses.append(client.post(f"{url}?key=known", form))
        for response in responses:
            assert response.status_code < 500, url
            assert "default-src 'none'" in response["Content-Security-Policy"], url
            for secret in ("classified", "X-Amz-Signature", access_key, str(api.token.id)):
                assert secret in url or secret not in response.getvalue().decode(), url
            if who == "anonymous" and "/log" not in url:
                assert response["Location"].startswith("/ui/login/"), url
    assert statements.one("SELECT count(*) FROM change") == changes
    assert versioned not in client.get("/ui/buckets/").text


def test_only_an_operator_switches_tenant(api, other, operator, bucket):
    for who, sees in ((other, False), (operator, True)):
        client = logged_in(who)
        assert client.get(f"/ui/buckets/{bucket}/").status_code == (200 if sees else 403)
        client.post("/ui/switch-tenant/", {"tenant": api.tenant.name})
        assert (bucket in client.get("/ui/buckets/").text) == sees


def test_names_and_content_stay_text(api, ui, bucket):
    key = '<u>/../"x\n.html'
    headers = {"Content-Type": "text/html", "x-amz-meta-a": "<u>"}
    put(api, bucket, key, body=b"<u>", **headers)
    for path in ("", "?contains=x", f"object/?key={quote(key)}"):
        text = ui.get(f"/ui/buckets/{bucket}/{path}").text
        assert "&lt;u&gt;" in text
        assert "<u>" not in text
    response = ui.get(f"/ui/buckets/{bucket}/download/", {"key": key})
    assert response["Content-Type"] == "application/octet-stream"
    assert response["Content-Security-Policy"] == "sandbox"
    assert response["Content-Disposition"] == r'attachment; filename="\"x_.html"'


def test_a_zip_has_safe_distinct_names_and_lists_what_it_omits(api, ui, bucket, monkeypatch):
    put(api, bucket, "../a", "/a", "c:\\é", "d", "d/e", "denied")
    allow = {"Effect": "Allow", "Action": "s3:*", "Resource": "*"}
    user = api.new_user(allow, allow | {"Effect": "Deny", "Resource": "arn:aws:s3:::*/denied"})
    url = f"/ui/buckets/{bucket}/zip/"
    archive = zipfile.ZipFile(io.BytesIO(logged_in(user).get(url).getvalue()))
    assert archive.namelist() == ["_/a", "_/a~3", "c__é", "d~5", "d/e", "NOT-INCLUDED.txt"]
    assert archive.read("d/e") == b"data"
    assert b"'denied'" in archive.read("NOT-INCLUDED.txt")
    monkeypatch.setattr(downloads, "MAX_ZIP_OBJECTS", 5)
    assert "at most 5 objects" in ui.get(url).text


def test_folders_are_created_renamed_copied_and_deleted(api, ui, bucket, monkeypatch):
    url = f"/ui/buckets/{bucket}/"
    ui.post(url, {"name": "a"})
    put(api, bucket, "a/1", "a b\n")
    ui.post(f"{url}copy/", {"operation": "move", "folder": "a/", "bucket": bucket, "name": "b"})
    both = {"folder": "b/", "key": quote("a b\n")}
    assert "Destination folder" in ui.post(f"{url}copy/", both).text
    ui.post(f"{url}copy/", both | {"operation": "copy", "bucket": bucket, "path": "/c"})
    ui.post(f"{url}delete/", both)
    assert ui.post(f"{url}delete/", {"folder": "c/", "undoable": 1}).status_code == 412
    assert keys_of(api, bucket) == ["c/a b\n", "c/b/", "c/b/1"]
    monkeypatch.setattr(selection, "MAX_ITEMS", 2)
    assert "Queued" in ui.post(f"{url}delete/", {"folder": "c/"}, follow=True).text


@pytest.mark.parametrize("inner", [["p/p/q/1"], ["p/p/q/1", "p/p/q/2", "p/p/q/3"]])
def test_a_move_does_not_overwrite_a_folder_that_awaits_its_job(
    api, ui, bucket, monkeypatch, inner
):
    monkeypatch.setattr(selection, "MAX_ITEMS", 2)
    put(api, bucket, *inner, body=b"inner")
    put(api, bucket, "p/q/1", "p/q/2", "p/q/3", body=b"outer")
    url = f"/ui/buckets/{bucket}/copy/?prefix=p/"
    move = {"operation": "move", "folder": ["p/p/", "p/q/"], "bucket": bucket}

    refused = ui.post(url, move | {"path": ""})

    assert ui.get(f"/ui/buckets/{bucket}/download/?key=p/q/1").getvalue() == b"outer"
    assert "overlaps the selected folder" in refused.text
    assert "Queued" in ui.post(url, move | {"path": "elsewhere"}, follow=True).text


def test_history_is_browsed_and_emptied(api, ui, versioned):
    url = f"/ui/buckets/{versioned}/"
    put(api, versioned, "old.txt")
    assert "No versions here" in ui.get(url, {"at": "2001-01-01T00:00"}).text
    assert ">data<" in ui.get(f"{url}object/?key=old.txt&at=2999-01-01", follow=True).text
    assert "Queued" in ui.post(f"{url}restore/", {"at": "2001-01-01T00:00"}, follow=True).text
    ui.post(f"{url}delete/", {"key": "old.txt"})
    assert "This object is deleted" in ui.get(f"{url}object/?key=old.txt").text
    assert ui.post(f"{url}remove/").status_code == 409
    versions = re.findall('name="version" value="(.*?)"', ui.get(f"{url}?versions=1").text)
    ui.post(f"{url}delete-versions/", {"version": versions})
    assert "No buckets yet" in ui.post(f"{url}remove/", follow=True).text


def test_an_archived_object_offers_its_restore(api, operator, ui, bucket, tmp_path):
    tier = {"name": "GLACIER", "backend": "filesystem", "options": {"location": str(tmp_path)}}
    operator.post("storage-classes", tier, expect=201)
    put(api, bucket, "cold", **{"x-amz-storage-class": "GLACIER"})
    url = f"/ui/buckets/{bucket}/object/"
    assert "This object is archived" in ui.get(f"{url}?key=cold").text
    restored = ui.post(f"{url}unarchive/?key=cold", {"days": 7}, follow=True)
    assert re.search("Restored until|Restoring from", restored.text)


@pytest.mark.parametrize("odd", ["\0", "x" * 2000, "../é\n"], ids=["nul", "long", "path"])
def test_odd_parameters_cause_no_server_error(ui, versioned, odd):
    paths = "?prefix ?at ?cursor ?min_size object/?key download/?key zip/?prefix cors/?rule"
    paths += " ?q ?sort ?sort=size&cursor ?trail object/metadata/?key object/thumbnail/?key"
    for path in [*paths.split(), "progress/?job", "object/?key=a&version"]:
        assert ui.get(f"/ui/buckets/{versioned}/{path}={quote(odd)}").status_code < 500, path


def test_parts_sent_to_the_console_must_fit_the_upload(api, other, bucket):
    started = api.post("uploads", {"bucket": bucket, "key": "a", "total_size": 3}).json()
    url = f"uploads/{started['upload_id']}"
    other.put(f"{url}/parts/1", b"abc", expect=403)
    api.put(f"{url}/parts/2", b"abc", expect=400)
    api.put(f"{url}/parts/1", b"ab", expect=400)
    api.put(f"{url}/parts/1", b"abc", expect=204)
    api.post(f"{url}/complete", expect=200)
    assert api.get(f"buckets/{bucket}/objects/a").getvalue() == b"abc"
