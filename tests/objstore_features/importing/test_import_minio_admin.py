"""What an import takes from a real MinIO's admin API, and from the file that mc exports."""

import io
import json
from contextlib import ExitStack

import pytest
from django.core.management import call_command

from buckets import control
from buckets.configuration.notifications import Notifications
from buckets.models import Bucket
from objstore_core.base.errors import InvalidRequest
from objstore_core.tenants.models import AccessKey
from objstore_features.events import targets
from objstore_features.events.models import EventTarget
from objstore_features.events.senders import Destination
from objstore_features.importing import unlisted
from objstore_features.importing.description import describe
from objstore_features.namespace import importing
from objstore_features.replication.models import Import
from objstore_features.replication.sending.report_text import differs
from tests.support.accounts import client_for
from tests.support.event_brokers.base import PASSWORD, USER
from tests.support.event_brokers.running import running_broker
from tests.support.in_process.replicating import add_remote
from tests.support.mc import Mc
from tests.support.minio import ROOT, Minio
from tests.support.webhook import webhook
from workers.handlers.replicas.import_passes import import_passes

pytestmark = pytest.mark.cluster

READER = ("minio-reader", "reader-secret")


@pytest.fixture(scope="module")
def source(site, tmp_path_factory):
    with ExitStack() as cleanup:
        receiver, mc = cleanup.enter_context(webhook()), Mc(tmp_path_factory.mktemp("mc"))
        variables = {"ENABLE_HOOK": "on", "ENDPOINT_HOOK": receiver.url}
        minio = Minio(cleanup, {f"MINIO_NOTIFY_WEBHOOK_{n}": v for n, v in variables.items()})
        mc.alias("old", url := minio.start(minio.server.ports[0]), *ROOT)
        for bucket in ("by-root", "by-reader"):
            mc.run("mb", f"old/{bucket}")
            mc.run("quota", "set", f"old/{bucket}", "--size=1GiB")
            mc.run("event", "add", f"old/{bucket}", "arn:minio:sqs::HOOK:webhook")
        mc.run("admin", "user", "add", "old", *READER)
        mc.run("admin", "policy", "attach", "old", "readwrite", "--user", READER[0])
        mc.run(
            "admin", "accesskey", "create", "old", "--access-key=of-root", "--expiry-duration=48h"
        )
        yield mc, url


def completed(run):
    list(import_passes(str(run.id), None, None))
    run.refresh_from_db()
    return describe(run)


def test_a_dry_run_finds_what_the_import_then_carries_once(api, source):
    mc, url = source
    mc.run("admin", "cluster", "iam", "export", "old")
    arguments = ["import", add_remote(url, *ROOT), "by-root", f"--tenant={api.tenant.name}"]
    arguments += [f"--identities-file={mc.directory}/old-iam-info.zip", "--no-wait", "--json"]

    def run(*flags):
        call_command(*arguments, *flags, stdout=(output := io.StringIO()), stderr=io.StringIO())
        return completed(Import.objects.get(id=json.loads(output.getvalue())["id"]))

    def keys():
        found = AccessKey.objects.filter(pk__in=["of-root", READER[0]])
        return {key.id: (key.user.is_root, key.expires_at is not None) for key in found}

    dry = run("--dry-run")
    assert (keys(), EventTarget.objects.exists()) == ({}, False)
    real = run()

    assert (dry["findings"], dry["identities"]) == (real["findings"], real["identities"])
    assert ["has a token" in one["detail"] for one in real["findings"]] == [True]
    assert not differs(real)
    assert keys() == {"of-root": (True, True), READER[0]: (False, False)}
    assert Bucket.objects.get(name="by-root").quota_bytes == 1 << 30
    (rule,) = control.get("by-root").configuration.get(Notifications).rules
    assert (rule.target, run()["findings"]) == ("HOOK", [])
    EventTarget.objects.get(name="HOOK", tenant=api.tenant, format="minio").delete()


def test_a_brokers_rule_does_not_go_to_the_webhook_of_the_same_name(api):
    with ExitStack() as cleanup:
        cleanup.callback(EventTarget.objects.all().delete)
        nats, hook = cleanup.enter_context(running_broker("nats")), cleanup.enter_context(webhook())
        given = {"WEBHOOK_ENABLE": "on", "WEBHOOK_ENDPOINT": hook.url, "NATS_ENABLE": "on"}
        given |= {"NATS_ADDRESS": f"127.0.0.1:{nats.port}", "NATS_SUBJECT": "s"}
        given |= {"NATS_USERNAME": USER, "NATS_PASSWORD": PASSWORD}
        minio = Minio(cleanup, {f"MINIO_NOTIFY_{name}_A": value for name, value in given.items()})
        s3 = client_for(url := minio.start(minio.server.ports[0]), *ROOT)
        s3.create_bucket(Bucket="two-kinds")
        rules = [
            {"QueueArn": f"arn:minio:sqs::A:{kind}", "Events": ["s3:ObjectCreated:*"]}
            for kind in ("webhook", "nats")
        ]
        s3.put_bucket_notification_configuration(
            Bucket="two-kinds", NotificationConfiguration={"QueueConfigurations": rules}
        )
        remote = add_remote(url, *ROOT)

        def imported():
            completed(importing.start(remote, ["two-kinds"], api.tenant.name, "test")[0])
            kept = control.get("two-kinds").configuration.get(Notifications)
            return [rule.target for rule in kept.rules]

        assert imported() == imported() == ["A"]
        targets.add("A.nats", "nats", Destination(url=nats.url, subject="s"), actor="test")
        assert imported() == ["A", "A.nats"]


def test_a_key_without_admin_rights_is_told_what_it_cannot_read(api, source):
    remote = add_remote(source[1], *READER)
    with pytest.raises(InvalidRequest, match="admin:ExportIAM"):
        importing.start(remote, ["by-reader"], api.tenant.name, "test", identities=True)

    result = completed(importing.start(remote, ["by-reader"], api.tenant.name, "test")[0])

    found = [(one["problem"], one["detail"].partition(":")[0]) for one in result["findings"]]
    assert found == [("setting", "notifications"), ("note", "quota")]
    assert (result["is_data_complete"], result["identities"]) == (True, None)


def test_objects_that_minio_does_not_list_are_reported(api, source, monkeypatch):
    _, url = source
    s3, hidden = client_for(url, *ROOT), ["a [1]*/c", "p/child", "p/d/", "p/d/deep"]
    s3.create_bucket(Bucket="nested")
    for key in ("a [1]*", "p", "q/x", *hidden):
        s3.put_object(Bucket="nested", Key=key)
    arguments = ["import", add_remote(url, *ROOT), "nested", f"--tenant={api.tenant.name}"]

    def findings(*more):
        call_command(*arguments, "--no-wait", "--json", *more, stdout=io.StringIO())
        report = completed(Import.objects.latest("created"))
        assert not report["is_data_complete"]
        return [one.get("key", one["problem"]) for one in report["findings"]]

    monkeypatch.setattr(unlisted, "MAX_KEYS_OF_IMPORT", 1)
    assert findings("--dry-run") == hidden
    assert findings("--finish") == [hidden[0], "note"]
