"""Registering CDNs, attaching buckets, the origin credential and the queue of purges."""

from urllib.parse import urlsplit

import pytest
from django.db import connection

from objstore_core.base import clock, config
from objstore_core.base.observability import metrics
from objstore_core.jobs.models import Job
from objstore_features.cdn import purges
from objstore_features.cdn.credentials import sign
from objstore_features.cdn.models import Attachment, Cdn, Purge
from tests.objstore_api.swift.steps import deny, put_segments
from tests.objstore_features.cdn.support import DOMAIN, SECRET, publish, queue_purges, run_purges
from tests.support.commands import run, run_json
from tests.support.front import serving
from tests.support.local_store import wait_for
from tests.support.raw_asgi import plain

PURGED = 200, {"x-objstore-purged": "true"}, b""


@pytest.fixture
def server():
    with serving(lambda call: PURGED) as front:
        yield front


@pytest.fixture
def definition(server):
    return {"kind": "varnish", "urls": [server.url], "domain": DOMAIN, "secret": SECRET}


@pytest.fixture
def attached(operator, api, bucket, definition):
    operator.post("cdns", definition | {"name": "edge"}, expect=201)
    attachment = api.put(f"buckets/{bucket}/cdn", {"cdn": "edge"}, expect=200).json()
    Purge.objects.filter(reason="attached").delete()
    return attachment


def as_operator(operator, api, bucket, body, expect):
    headers = {"X-Objstore-Tenant": api.tenant.name}
    return operator.put(f"buckets/{bucket}/cdn", body, headers=headers, expect=expect)


def fill(site, host, target, method="GET", token=sign(SECRET, "origin")):  # noqa: B008
    return site.send_s3(plain(method, target, headers={"host": host, "x-objstore-cdn": token}))


@pytest.mark.parametrize(
    "wrong",
    [
        {"name": "a/b"},
        {"secret": "short"},
        {"urls": []},
        {"urls": ["ftp://127.0.0.1"]},
        {"urls": ["http://user:password@127.0.0.1"]},
        {"domain": "https://cdn.example.net"},
        {"api_token": "not-for-varnish"},
        {"kind": "fastly"},
        {"purge_by_tag": True},
        {"kind": "fastly", "resource_id": "../x", "api_token": "0" * 32},
        {"kind": "fastly", "resource_id": "x", "api_token": "0" * 32, "urls": ["http://api.test"]},
    ],
    ids=str,
)
def test_a_wrong_definition_is_refused(operator, definition, wrong):
    operator.post("cdns", definition | {"name": "edge"} | wrong, expect=400)
    assert not Cdn.objects.exists()


def test_the_secret_is_never_shown_or_stored_in_the_clear(attached, operator):
    shown = operator.get("cdns").text + run("cdn", "list", "--json") + operator.get("audit").text
    with connection.cursor() as cursor:
        stored = cursor.execute("SELECT string_agg(body::text, '') FROM change").fetchone()[0]
    assert DOMAIN in shown
    assert not any(one in shown + stored for one in (SECRET, SECRET.encode().hex()))


def test_a_tenant_gets_only_its_buckets_own_name(attached, operator, api, other, bucket):
    assert attached["url"] == f"https://{bucket}.{DOMAIN}/"
    theirs, chosen = other.new_bucket(), {"cdn": "edge", "host": "WWW.Example.org."}
    for host in (attached["host"], "www.example.org", f"future.{DOMAIN}"):
        other.put(f"buckets/{theirs}/cdn", {"cdn": "edge", "host": host}, expect=403)

    assert as_operator(operator, api, bucket, chosen, 200).json()["host"] == "www.example.org"
    as_operator(operator, other, theirs, chosen, 409)
    kept = api.put(f"buckets/{bucket}/cdn", {"cdn": "edge", "ttl_s": 5}, expect=200).json()
    assert (kept["host"], kept["ttl_s"]) == ("www.example.org", 5)
    assert Purge.objects.filter(host=attached["host"], scope="bucket").exists()


def test_nobody_gets_a_name_of_the_store(attached, operator, api, bucket):
    with config.override(s3={"url": "https://s3.example.org"}):
        for host in ("s3.example.org", "s3.localhost", "theirs.s3-website.localhost", "10.0.0.1"):
            as_operator(operator, api, bucket, {"cdn": "edge", "host": host}, 400)


def test_a_cdn_can_be_reserved_for_a_tenant(attached, operator, api, other):
    operator.patch("cdns/edge", {"tenant": other.tenant.name}, expect=400)
    operator.patch("cdns/edge", {"tenant": api.tenant.name}, expect=200)
    other.put(f"buckets/{other.new_bucket()}/cdn", {"cdn": "edge"}, expect=400)


def test_a_deleted_bucket_loses_its_name(site, attached, s3, bucket):
    s3.delete_bucket(Bucket=bucket)
    s3.create_bucket(Bucket=bucket)
    s3.put_object(Bucket=bucket, Key="k", Body=b"new", ACL="public-read")
    assert fill(site, attached["host"], "/k").status == 403
    queue_purges()
    assert not Attachment.objects.exists()
    assert Purge.objects.get().reason == "bucket deleted"


def test_removing_waits_for_buckets_and_their_purges(attached, operator, bucket):
    operator.delete("cdns/edge", expect=409)
    run("cdn", "detach", bucket)
    operator.delete("cdns/edge", expect=409)
    run_purges()
    assert run_json("cdn", "purges", "edge")[0]["state"] == "sent"
    run("cdn", "remove", "edge")
    queue_purges()
    assert "cdn" not in run("feed", "list")


def test_commands_change_only_what_they_name(attached, server, bucket, tmp_path):
    (tmp_path / "secret").write_text("\ufeff" + "a" * 40 + "\r\n")
    run("cdn", "set", "edge", "--port", "8443", "--secret-file", str(tmp_path / "secret"))
    assert run_json("cdn", "buckets")[0]["url"] == f"https://{bucket}.{DOMAIN}:8443/"
    assert DOMAIN in run("cdn", "list")

    run("cdn", "purge-all", "edge")
    run_purges()
    sent, _, mac = server.calls[0].headers["x-objstore-purge"].partition(".")
    assert mac == sign("a" * 40, "purge", sent, "objstore")


def test_the_origin_credential_has_no_rights_of_its_own(site, attached, api, s3, bucket):
    host, unattached = attached["host"], api.new_bucket()
    s3.put_object(Bucket=bucket, Key="k", Body=b"private")
    s3.put_object(Bucket=unattached, Key="k", Body=b"private", ACL="public-read")
    url = api.post("presign", {"bucket": bucket, "key": "k", "cdn": True}).json()["url"]
    link = f"/k?{urlsplit(url).query}"
    assert fill(site, host, link).body == b"private"
    assert fill(site, host, "/k").status == 403
    assert fill(site, host, link, token=SECRET).status == 403
    assert fill(site, f"{unattached}.{DOMAIN}", "/k").status == 403
    assert {fill(site, host, link, method).status for method in ("PUT", "DELETE")} == {405}
    assert fill(site, host, f"{link}&versionId=null").status == 400

    # With the edge's secret, one can sign the link anew, but the store's own MAC still counts.
    claims = link.partition("=")[2].rpartition(".")[0]
    longer = f"9{claims[1:]}"
    for text, status in ((claims, 200), (longer, 403)):
        token = f"{text}.{sign(SECRET, 'link', host, '/k', text)}"
        assert fill(site, host, f"/k?objstore-token={token}").status == status


def test_a_copy_is_not_kept_beyond_its_links_expiry(site, attached, api, s3, bucket, monkeypatch):
    s3.put_object(Bucket=bucket, Key="k", Body=b"private", CacheControl="max-age=9999")
    now = float(int(clock.timestamp()))
    monkeypatch.setattr(clock, "timestamp", lambda: now)
    for expires, kept in ((9, "9"), (900, "60")):
        wanted = {"bucket": bucket, "key": "k", "cdn": True, "expires": expires}
        link = f"/k?{urlsplit(api.post('presign', wanted).json()['url']).query}"
        assert fill(site, attached["host"], link)["x-accel-expires"] == kept
    now += 900
    assert b"expired" in fill(site, attached["host"], link).body


def test_links_are_made_only_for_readers_of_current_objects(attached, api, s3, bucket):
    s3.put_object(Bucket=bucket, Key="k", Body=b"private")
    wanted = {"bucket": bucket, "key": "k", "cdn": True}
    api.new_user().post("presign", wanted, expect=403)
    api.post("presign", wanted | {"operation": "PUT"}, expect=400)
    api.post("presign", wanted | {"version_id": "null"}, expect=400)
    api.post("presign", wanted | {"key": "absent"}, expect=404)
    api.delete(f"buckets/{bucket}/cdn", expect=204)
    assert "not attached" in api.post("presign", wanted, expect=404).text


def test_a_dead_server_delays_no_other(attached, operator, server, s3, bucket):
    with serving(lambda call: (503, {}, b"")) as dead:
        operator.patch("cdns/edge", {"urls": [dead.url, server.url]}, expect=200)
        for _ in range(2):
            s3.put_object(Bucket=bucket, Key="k", Body=b"")
            run_purges()
        assert set(Purge.objects.values_list("url_index", "state")) == {(0, "queued"), (1, "sent")}
        jobs = Job.objects.filter(family="cdn_purge").values_list("subject", flat=True)
        assert set(jobs) == {"edge/0", "edge/1"}
        purges.measure()
        assert metrics.cdn_purges_queued.values == {("edge",): 3}

        dead.answer = lambda call: PURGED
        run_purges()
        assert operator.get("cdns/edge").json()["queued"] == 0


def test_the_queue_and_the_history_are_bounded(attached, api, s3, bucket, monkeypatch):
    monkeypatch.setattr(purges, "MAX_BACKLOG", 5)
    monkeypatch.setattr(purges, "HISTORY", 2)
    for keys in ("abc", "def"):
        api.post(f"buckets/{bucket}/cdn/purges", {"keys": list(keys)}, expect=202)
        Purge.objects.filter(path="a").update(last_error="down")
    assert Purge.objects.values_list("scope", "last_error").get() == ("bucket", "down")

    api.post(f"buckets/{bucket}/cdn/purges", {"keys": list("xyz")}, expect=202)
    run_purges()
    run_purges(repeat=True)
    listed = api.get(f"buckets/{bucket}/cdn/purges").json()["results"]
    assert [(row["path"], row["state"]) for row in listed] == [("z", "done"), ("y", "done")]


def test_a_disabled_kms_key_purges_its_tenants_buckets(attached, operator, api, s3, bucket):
    operator.post("kms-keys", {"name": bucket, "tenant": api.tenant.name}, expect=201)
    queue_purges()
    assert not Purge.objects.exists()
    operator.patch(f"kms-keys/{bucket}", {"enabled": False}, expect=200)
    queue_purges()
    assert Purge.objects.get().reason == "KMS key disabled"


def test_a_swift_manifest_is_served_but_not_cached(site, attached, api, s3, bucket):
    s3.put_object(Bucket=bucket, Key="parts/1", Body=b"one")
    api.swift("PUT", f"/{bucket}/k", headers={"x-object-manifest": f"{bucket}/parts/"}, expect=201)
    url = api.post("presign", {"bucket": bucket, "key": "k", "cdn": True}).json()["url"]
    answer = fill(site, attached["host"], f"/k?{urlsplit(url).query}")
    assert (answer.body, answer["x-accel-expires"]) == (b"one", "0")

    blocked = {"Effect": "Deny", "Action": "s3:*", "Resource": f"arn:aws:s3:::{bucket}/parts/*"}
    blocked["Condition"] = {"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}}
    user = api.new_user({"Effect": "Allow", "Action": "*", "Resource": "*"}, blocked)
    own = user.post("presign", {"bucket": bucket, "key": "k", "cdn": True}).json()["url"]
    assert fill(site, attached["host"], f"/k?{urlsplit(own).query}").status == 403

    elsewhere = api.new_bucket()
    s3.put_object(Bucket=elsewhere, Key="parts/1", Body=b"not attached")
    api.swift("PUT", f"/{bucket}/k", headers={"x-object-manifest": f"{elsewhere}/parts/"})
    assert fill(site, attached["host"], f"/k?{urlsplit(url).query}").status == 403


def test_changes_that_were_not_read_yet_count_as_lag(attached, operator, s3, bucket):
    s3.put_object(Bucket=bucket, Key="k", Body=b"")
    wait_for(lambda: operator.get("cdns/edge").json()["lag_s"] > 0, "the lag to show")
    run_purges()
    assert operator.get("cdns/edge").json()["lag_s"] == 0


def test_other_buckets_cause_no_purges(attached, api, s3):
    elsewhere = api.new_bucket()
    publish(s3, elsewhere)
    s3.put_object(Bucket=elsewhere, Key="k", Body=b"")
    queue_purges()
    assert not Purge.objects.exists()


def test_a_deny_purges_the_segment_container_that_inherits_it(operator, api, bucket, definition):
    segments = put_segments(api, f"{bucket}_segments")
    operator.post("cdns", definition | {"name": "edge"}, expect=201)
    api.put(f"buckets/{segments}/cdn", {"cdn": "edge"}, expect=200)
    queue_purges()
    Purge.objects.all().delete()

    deny(api, bucket, "s3:GetObject")
    queue_purges()

    assert [purge.reason for purge in Purge.objects.all()] == ["policy changed"]
