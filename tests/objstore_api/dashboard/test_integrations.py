"""The Integrations pages and their resources, against servers on loopback."""

import hmac
from dataclasses import replace
from unittest.mock import Mock
from uuid import uuid4

import pytest
from django.core.files.uploadedfile import SimpleUploadedFile

from buckets.models import StorageClass
from objects.tiers import probe, remote
from objstore_core.base.config import config, override
from objstore_core.base.errors import BackupError
from objstore_core.base.names import random_hex
from objstore_core.base.settings.redis_url import RedisAddress
from objstore_core.tenants import credentials
from objstore_features.backup import settings
from objstore_features.backup.destinations.independence import require_outside
from objstore_features.backup.destinations.storage import StorageDestination
from objstore_features.backup.models import BackupSettings
from objstore_features.cdn.models import Cdn
from objstore_features.events.models import EventTarget
from objstore_features.replication.models import Import, Remote
from storage_nodes.node import keyfile
from tests.objstore_features.cdn import providers
from tests.support.dripping import dripping
from tests.support.front import serving, to_site
from tests.support.in_process.logins import logged_in
from tests.support.in_process.replicating import link, own_remote
from tests.support.in_process.tiered import Tiered
from tests.support.sftp import PASSWORD, sftp_server
from tests.support.webhook import webhook
from workers.handlers.replicas.import_passes import import_passes
from workers.runtime.dispatcher import Dispatcher

UI = "/ui/integrations"
PASSED = "The test passed"


@pytest.fixture
def client(operator):
    return logged_in(operator)


@pytest.fixture
def name():
    return f"N{random_hex(8)}".upper()


@pytest.fixture
def front(site):
    with serving(to_site(site.send_s3)) as server:
        yield server


@pytest.fixture
def s3_options(api, bucket, front):
    key = credentials.add_key(api.user)
    keys = {"access_key": key.access_key, "secret_key": key.secret_key}
    return {"endpoint_url": front.url, "bucket_name": bucket, **keys}


@pytest.fixture
def home(site, tmp_path):
    keyfile.load_or_create(tmp_path / "node.key")
    fresh = replace(config(), home=tmp_path, explicit=frozenset())
    with override(fresh, nodes={"key_file": tmp_path / "node.key"}, backup={"enabled": True}):
        yield tmp_path
    BackupSettings.objects.all().delete()


def submit(client, path, **typed):
    """Post a form as a browser would: what it shows, with `typed` on top."""
    shown = {}
    for field in client.get(f"{UI}/{path}").context["form"]:
        if field.value() not in (None, False):
            shown[field.name] = field.value()
        elif field.widget_type == "select":
            shown[field.name] = next(iter(field.field.choices))[0]
    return client.post(f"{UI}/{path}", shown | typed)


def save(client, path, **typed):
    response = submit(client, path, **typed)
    assert response.status_code == 302, response.context["form"].errors
    return response.url.removeprefix(f"{UI}/")


def trial(client, path, **typed):
    return submit(client, path, do="test", **typed).text


def test_an_unsaved_webhook_is_tested_and_a_refusal_keeps_the_input(client, name):
    new = "targets/new/?kind=webhook"
    with webhook() as hook:
        assert PASSED in trial(client, new, name=name, url=hook.url)
        assert b"s3:TestEvent" in hook.requests[0][1]
        hook.status_for = lambda body: 403
        assert "answered 403" in trial(client, new, url=hook.url)
    assert not EventTarget.objects.filter(name=name).exists()
    refused = submit(client, new, name="a b", url=hook.url, token="typed-token").text
    assert "1 to 64 letters" in refused
    assert 'value="typed-token"' in refused


def test_editing_a_webhook_keeps_its_secrets_and_shows_none(client, name):
    edit = f"targets/{name}/edit/"
    with webhook() as hook:
        secrets = {"url": f"{hook.url}/s3cret", "secret": "s3cret-key", "token": "s3cret-token"}
        save(client, "targets/new/?kind=webhook", name=name, **secrets)
        save(client, edit, format="minio", tenant="")
        assert PASSED in trial(client, edit)
        save(client, edit, remove_token="on")
        client.post(f"{UI}/targets/", {"test": name})
    (headers, body), (later, _) = hook.requests
    signed = f"{headers['X-Objstore-Timestamp']}.".encode() + body
    assert hmac.digest(b"s3cret-key", signed, "sha256").hex() in headers["X-Objstore-Signature"]
    assert (headers["Authorization"], later["Authorization"]) == ("Bearer s3cret-token", None)
    assert EventTarget.objects.filter(name=name, format="minio", tenant=None).exists()
    assert "s3cret" not in client.get(f"{UI}/{edit}").text + client.get(f"{UI}/targets/").text


@pytest.mark.parametrize(("kind", "field"), [("redis", "stream"), ("celery", "queue")])
def test_an_edited_broker_target_keeps_its_stream_or_queue(client, name, redis_url, kind, field):
    given = {"name": name, "url": redis_url, "task": "app.uploaded", field: name}
    save(client, f"targets/new/?kind={kind}", **given)
    save(client, f"targets/{name}/edit/", format="minio")
    assert PASSED in trial(client, f"targets/{name}/edit/")
    with RedisAddress.parse(redis_url).client(timeout_s=30) as redis:
        assert redis.delete(name) == 1


def test_a_target_in_use_names_its_buckets_before_it_is_removed(client, api, other, bucket, name):
    with webhook() as hook:
        save(client, "targets/new/?kind=webhook", name=name, url=hook.url, secret="s", tenant="")
    rules = [{"target": name, "events": ["s3:ObjectCreated:*"]}]
    api.put(f"buckets/{bucket}/notifications", {"rules": rules}, expect=200)
    assert bucket in submit(client, f"targets/{name}/edit/", tenant=other.tenant.name).text
    assert bucket in submit(client, f"targets/{name}/remove/").text
    save(client, f"targets/{name}/remove/", confirmation=name)
    assert not EventTarget.objects.filter(name=name).exists()


def test_a_tenant_admin_sees_only_the_names_that_it_may_use(operator, api, other, name):
    mine = logged_in(api)
    with webhook() as hook:
        target = {"name": name, "url": hook.url, "tenant": api.tenant.name}
        operator.post("event-targets", target, expect=201)
        assert mine.post(f"{UI}/targets/", {"test": name}).status_code == 403
    assert not hook.requests
    listed = mine.get(f"{UI}/", follow=True).text
    assert name in listed
    assert not any(text in listed for text in ("127.0.0.1", "targets/new", "Backups"))
    assert name not in logged_in(other).get(f"{UI}/targets/").text
    for path in ("targets/new", f"targets/{name}/edit", "backups", "import", "import/new"):
        assert mine.get(f"{UI}/{path}/").status_code == 403


def test_every_kind_has_a_form_that_reports_missing_input(client, home):
    for path in ("targets/new/", "tiers/new/", "cdns/new/", "backups/destination/"):
        for kind in client.get(f"{UI}/{path}").context["kinds"]:
            assert "is required" in submit(client, f"{path}?kind={kind}").text


def test_a_remote_is_tested_edited_and_kept_while_in_use(client, api, versioned, front, name):
    key, edit = credentials.add_key(api.user), f"remotes/{name}/edit/"
    given = {"name": name, "endpoint": front.url, "access_key": key.access_key}
    assert "SignatureDoesNotMatch" in trial(client, "remotes/new/", **given, secret_key="wrong")
    assert PASSED in trial(client, "remotes/new/", **given, secret_key=key.secret_key)
    save(client, "remotes/new/", **given, secret_key=key.secret_key)
    assert PASSED not in trial(client, edit, secret_key="wrong")
    save(client, edit, bandwidth="2 MB", tenant="")
    assert Remote.objects.filter(name=name, bandwidth=2 << 20, tenant=None).exists()
    assert PASSED in trial(client, edit)
    assert key.secret_key not in client.get(f"{UI}/{edit}").text

    link(api, versioned, (f"arn:objstore:s3:{name}::{api.new_bucket('Enabled')}", {}))
    assert versioned in submit(client, f"remotes/{name}/remove/", confirmation=name).text
    assert Remote.objects.filter(name=name).exists()


def test_an_unsaved_cdn_is_tested_at_its_provider(client, name):
    new = "cdns/new/?kind=cloudflare"
    with serving(providers.Cloudflare()) as api:
        given = {
            "name": name,
            "urls": api.url,
            "secret": "a" * 32,
            "resource_id": providers.RESOURCE,
        }
        assert "test purge failed" in trial(client, new, **given, api_token="wrong-token")
        assert PASSED in trial(client, new, **given, api_token=providers.TOKEN)
    assert not Cdn.objects.filter(name=name).exists()


def test_purging_cloudfront_by_tag_is_turned_on_and_off(client, name):
    given = {"secret": "a" * 32, "resource_id": "D1", "api_key_id": "K1", "api_token": "t" * 8}
    given["urls"] = "http://127.0.0.1:9"
    save(client, "cdns/new/?kind=cloudfront", name=name, purge_by_tag="on", **given)
    cdn = Cdn.objects.get(name=name)
    assert (cdn.purge_by_tag, cdn.purges.get().scope) == (True, "all")
    save(client, f"cdns/{name}/edit/", purge_by_tag="")
    assert not Cdn.objects.get(name=name).purge_by_tag
    cdn.delete()


@pytest.mark.parametrize("page", [b"<html></html>", b"<!doctype html><br>"])
def test_a_web_page_does_not_pass_for_a_remote(client, page):
    with serving(lambda call: (200, {"content-type": "text/html"}, page)) as console:
        shown = trial(client, "remotes/new/", endpoint=console.url, access_key="a", secret_key="b")
    assert "Give the address of the S3 API" in shown


def test_a_tier_is_not_added_at_a_missing_directory(client, operator, name, tmp_path):
    path, directory = "tiers/new/?kind=filesystem", tmp_path / "unmounted"
    assert "mount it first" in submit(client, path, name=name, location=str(directory)).text
    directory.mkdir()
    save(client, path, name=name, location=str(directory))
    operator.delete(f"storage-classes/{name}", expect=204)


def test_a_tiers_secret_is_kept_but_never_sent_elsewhere(client, operator, s3, s3_options, name):
    assert PASSED in trial(client, "tiers/new/?kind=s3", **s3_options)
    assert s3.list_objects_v2(Bucket=s3_options["bucket_name"])["KeyCount"] == 0
    options, edit = s3_options | {"addressing_style": "path"}, f"tiers/{name}/edit/"
    operator.post(
        "storage-classes", {"name": name, "backend": "s3", "options": options}, expect=201
    )
    assert options["secret_key"] not in operator.get(f"storage-classes/{name}").text
    save(client, edit, location="cold", read_through="on")
    with serving(reached := Mock()) as elsewhere:
        assert "enter secret_key again" in trial(client, edit, endpoint_url=elsewhere.url)
        assert "enter secret_key again" in submit(client, edit, endpoint_url=elsewhere.url).text
        proxied = {"option_changes": {"proxies": {"http": elsewhere.url}}}
        operator.patch(f"storage-classes/{name}", proxied, expect=400)
    reached.assert_not_called()
    row = StorageClass.objects.get(name=name, read_through=True)
    assert remote.open_options(name, bytes(row.options)) == options | {"location": "cold"}


def test_an_sftp_test_shows_the_unknown_host_key(operator, client, tmp_path, name):
    with sftp_server(tmp_path) as server:
        host_key = f"{server.key.get_name()} {server.key.get_base64()}"
        tried = {"backend": "sftp", "option_changes": server.options}
        assert host_key in operator.post("connection-tests/storage-classes", tried, expect=400).text
        tier = {"name": name, "backend": "sftp", "options": server.options | {"host_key": host_key}}
        operator.post("storage-classes", tier, expect=201)
        edit = f"tiers/{name}/edit/"
        assert PASSED in trial(client, edit)
        assert "Authentication failed" in trial(client, edit, **{"params.password": "wrong"})
        renamed = {"params.username": "another"}
        assert "enter params.password again" in trial(client, edit, **renamed)
        save(client, edit, **renamed, **{"params.password": PASSWORD})


def test_a_tier_with_data_is_neither_moved_to_an_empty_place_nor_removed(client, api, tmp_path):
    tiered = Tiered(api, tmp_path / "tier")
    tiered.archive("a")
    edit = f"tiers/{tiered.cold}/edit/"
    assert PASSED in trial(client, edit)
    assert "existing data" in trial(client, edit, location=tmp_path)
    assert "existing data" in submit(client, edit, location=tmp_path).text
    assert "not a directory" in trial(client, edit, location=tmp_path / "absent")
    assert not (tmp_path / "absent").exists()
    refused = submit(client, f"tiers/{tiered.cold}/remove/", confirmation=tiered.cold)
    assert "still holds remote copies" in refused.text
    save(client, f"tiers/{tiered.warm}/edit/", storage_policy="rep-3")
    assert "rep-3" in client.get(f"{UI}/tiers/").text


def test_a_storage_that_never_finishes_its_answer_fails_the_test(client, s3_options, monkeypatch):
    monkeypatch.setattr(probe, "TIMEOUT_S", 0.5)
    with dripping() as slow:
        given = s3_options | {"endpoint_url": slow.url}
        assert "did not answer within" in trial(client, "tiers/new/?kind=s3", **given)


def test_each_hosts_dispatcher_records_the_backup_destination(client, home):
    form = "backups/destination/?kind=filesystem"
    assert PASSED in trial(client, form, location=home)
    assert "not a directory" in submit(client, form, location=home / "absent").text
    assert not BackupSettings.objects.exists()
    save(client, form, location=home)
    assert str(home) in client.get(f"{UI}/backups/").text

    (home / settings.COPY_FILE).unlink()
    Dispatcher(send=lambda due: None, lying=lambda families: []).round()
    assert settings.open_options(settings.read_copy()) == {"location": str(home)}
    client.post(f"{UI}/backups/", {"do": "remove"})
    assert settings.effective(settings.read_copy()).destination == "drives"


def test_backups_cannot_go_to_a_bucket_of_this_store(client, home, s3_options):
    refused = submit(client, "backups/destination/?kind=s3", **s3_options)
    assert "belong to this store" in refused.text


def test_a_hosts_own_backup_destination_cannot_be_inside_the_store(home, s3_options):
    (home / "PG_VERSION").touch()
    for backend, options in (("s3", s3_options), ("filesystem", {"location": str(home)})):
        destination = StorageDestination(
            replace(config().backup, destination=backend), uuid4(), options
        )
        with pytest.raises(BackupError, match="is inside"):
            require_outside(destination)


def test_a_hosts_own_backup_settings_win_and_cannot_be_changed(client, operator, home):
    save(client, "backups/schedule/", interval_s="12 hours")
    assert settings.effective().interval_s == 43_200
    given = frozenset(map(settings.variable, ("interval_s", "destination")))
    with override(replace(config(), explicit=given)):
        assert settings.effective().interval_s == config().backup.interval_s
        operator.patch("backups/schedule", {"interval_s": 600}, expect=400)
        save(client, "backups/schedule/", keep_s="7d")
        refused = submit(client, "backups/destination/?kind=filesystem", location=home)
        assert "started with OBJSTORE_BACKUP_DESTINATION" in refused.text


def test_a_shorter_retention_asks_first(client, home):
    assert "with its unit" in submit(client, "backups/schedule/", keep_s="7").text
    assert "the last 3 minutes" in submit(client, "backups/schedule/", keep_s="3M").text
    asked = submit(client, "backups/schedule/", keep_s="1d")
    assert "deleted for good" in asked.text
    accepted = dict.fromkeys(asked.context["form"].errors, "on")
    assert "deleted for good" in submit(client, "backups/schedule/", keep_s="1h", **accepted).text
    assert not BackupSettings.objects.exists()
    save(client, "backups/schedule/", keep_s="1d", **accepted)
    assert settings.effective().keep_s == 86_400


def test_an_import_refuses_input_that_it_would_ignore(client, api, bucket, front):
    source = own_remote(api, front)
    scope = f"import/from/{source}/"
    assert "at least one bucket" in submit(client, scope, scope="some").text
    assert "clear the chosen buckets" in submit(client, scope, buckets=[bucket]).text
    assert "NoSuchBucket" in submit(client, scope, scope="some", typed="no-such-bucket").text
    for size, choice, error in ((1, "none", "to use this file"), (2 << 20, "file", "larger than")):
        file = SimpleUploadedFile("iam.zip", bytes(size))
        assert error in submit(client, scope, identities=choice, identities_file=file).text
    assert not Import.objects.filter(remote__name=source).exists()


def test_an_import_is_paused_and_cancelled_and_not_started_twice(client, api, bucket, front):
    dry_run = save(client, f"import/from/{own_remote(api, front)}/", tenant=api.tenant.name)
    list(import_passes(dry_run.split("/")[1], None, None))
    run = f"{UI}/{save(client, dry_run, mode='follow')}"
    assert "Another import follows" in submit(client, dry_run, mode="follow").text
    for action, state in (("pause", "paused"), ("resume", "running"), ("cancel", "cancelled")):
        assert client.post(run, {"do": action}, follow=True).context["run"]["state"] == state
    assert client.get(f"{run}?format=json").json()["buckets"] == [bucket]
    assert "Cancelled" in client.get(f"{UI}/import/").text
