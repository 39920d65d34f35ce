"""Defining broker targets by command, REST, dashboard, file and variables. No broker runs."""

import json
import subprocess
import sys

import pytest
import yaml
from django.core.management.base import CommandError

from buckets.configuration.notifications import NotificationRule
from objstore_core.base.errors import InvalidArgument
from objstore_core.django_helpers.sealed_columns import sealed_column
from objstore_core.tenants.keyring import keyring
from objstore_features.events import targets
from objstore_features.events.models import EventTarget
from objstore_features.minio_config import variables
from objstore_site.preparation import minio_brokers
from objstore_site.system.complaint import Complaint
from tests.support.commands import run, run_json
from tests.support.event_brokers.base import make_certificates
from tests.support.in_process.logins import logged_in
from tests.support.repository import REPOSITORY

PEM = {name: text.strip() for name, text in make_certificates().items()}
VALID = {
    "webhook": {"url": "http://broker.test"},
    "kafka": {"url": "kafkas://broker.test", "topic": "t"},
    "amqp": {"url": "amqp://broker.test", "routing_key": "q"},
    "nats": {"url": "nats://broker.test", "subject": "s"},
    "mqtt": {"url": "mqtt://broker.test", "topic": "t"},
}


@pytest.fixture(autouse=True)
def no_targets_left(site):
    yield
    EventTarget.objects.all().delete()


def add(operator, kind, expect=201, **options):
    body = {"name": "one", "kind": kind} | VALID[kind] | options
    return operator.post("event-targets", body, expect=expect)


def stored(name="one"):
    found = targets.settings(targets.find(name)).items()
    return {key: value for key, value in found if value and key not in ("stream", "queue")}


def test_settings_that_cannot_work_are_refused(operator):
    for kind, options, reason in [
        ("webhook", {"topic": "t"}, "does not apply"),
        ("kafka", {"topic": ""}, "is required"),
        ("kafka", {"topic": "a b"}, "letters, digits"),
        ("kafka", {"url": "broker.test:9092"}, "must start with kafka://"),
        ("kafka", {"url": "kafka://a.test:99999"}, "no valid host"),
        ("kafka", {"url": "kafka://a.test/topic"}, "no path"),
        ("kafka", {"compression": "rar"}, "one of gzip"),
        ("kafka", {"sasl_mechanism": "plain"}, "needs a user name"),
        ("kafka", {"ca_cert": "/etc/ssl/ca.pem"}, "PEM"),
        ("kafka", {"client_cert": PEM["client_cert"]}, "unencrypted key"),
        ("kafka", PEM | {"client_cert": PEM["ca_cert"]}, "unencrypted key"),
        ("kafka", {"ca_cert": "\n".join(PEM.values())}, "no private key"),
        ("amqp", {"queue": "q"}, "does not apply"),
        ("amqp", {"routing_key": ""}, "is required"),
        ("amqp", {"url": "amqp://user:12/hunter2@a.test"}, "Percent-encode"),
        ("amqp", {"url": "amqp://u:hunter2@a.test", "password": "hunter3"}, "not both"),
        ("amqp", {"url": "amqp://a.test,b.test"}, "several servers"),
        ("amqp", {"ca_cert": PEM["ca_cert"]}, "amqps://"),
        ("nats", {"subject": "a.>"}, "wildcards"),
        ("nats", {"subject": "a\r\nPING"}, "control characters"),
        ("nats", {"credentials": "hunter2"}, "NKey seed"),
        ("mqtt", {"topic": "a/#"}, "wildcards"),
        ("mqtt", {"password": "hunter2"}, "username is required"),
    ]:
        answer = add(operator, kind, 400, **options).text
        assert reason in answer
        assert "hunter" not in answer
    assert not EventTarget.objects.exists()


def test_the_command_stores_the_content_of_files_and_no_page_shows_a_secret(operator, tmp_path):
    (both := tmp_path / "both.pem").write_text(f"{PEM['client_cert']}\n{PEM['client_key']}\n")
    flags = ["--kind=kafka", "--url=kafkas://a.test,[::1]:1", "--topic=t", "--username=u"]
    run(
        "events",
        "add",
        "one",
        *flags,
        "--password=hunter2",
        f"--client-cert={both}",
        f"--client-key={both}",
    )
    shown = operator.get("event-targets/one")
    client, edit = logged_in(operator), "/ui/integrations/targets/one/edit/"

    assert shown.json()["address"] == "a.test:9093,[::1]:1"
    assert shown.json()["settings"]["client_cert"] == PEM["client_cert"]
    for text in (shown.text, client.get(edit).text, run("export")):
        assert "hunter2" not in text
        assert "PRIVATE" not in text
    form = {"topic": "new", "format": "s3", "username": "u", "remove_client_key": "on"}
    assert client.post(edit, form).status_code == 302
    assert stored() == {
        "url": "kafkas://a.test,[::1]:1",
        "topic": "new",
        "username": "u",
        "password": "hunter2",
    }


def test_a_file_declares_a_broker_and_its_export_changes_nothing(tmp_path):
    for name, text in PEM.items():
        (tmp_path / name).write_text(f"{text}\n")
    options = {"url": "tls://a.test", "subject": "s", "jetstream": True, "token": "hunter2"}
    entry = {"kind": "nats"} | options | {name: {"file": name} for name in PEM}
    (file := tmp_path / "brokers.yaml").write_text(json.dumps({"event_targets": {"one": entry}}))

    report = run("apply", str(file))
    assert "hunter2" not in report
    assert "PRIVATE" not in report
    assert stored() == options | PEM
    assert run_json("apply", str(file))["changes"] == []
    file.write_text(json.dumps({"event_targets": yaml.safe_load(run("export"))["event_targets"]}))
    assert run_json("apply", str(file))["changes"] == []


def test_a_webhook_keeps_its_stored_format_and_inherits_no_nats_token(operator):
    add(operator, "nats", token="hunter2")
    operator.put("event-targets/one", VALID["webhook"], expect=200)
    row = targets.find("one")
    opened = keyring().open_column(sealed_column(EventTarget, "secret"), row.secret, row.id)
    assert json.loads(opened).keys() == {"url", "secret", "stream", "task", "queue"}


@pytest.mark.parametrize(
    ("kinds", "expected"),
    [
        ({"A": "webhook", "A.kafka": "kafka", "A.nats": "nats"}, "A.kafka"),
        ({"A": "kafka"}, "A"),
        ({"A": "celery"}, "A"),
        ({"A": "nats"}, "A.kafka"),
    ],
)
def test_a_minio_arn_selects_a_target_by_name_and_kind(kinds, expected):
    given = NotificationRule(arn="arn:minio:sqs::A:kafka", events=["s3:ObjectCreated:*"])
    rule = targets.resolve(given, kinds)
    assert (rule.target, rule.public_arn) == (expected, given.arn)


def test_minio_variables_register_a_target_of_each_kind(api, monkeypatch, tmp_path):
    (tmp_path / "ca").write_text(PEM["ca_cert"])
    text = f"""
        KAFKA_ENABLE_A=on KAFKA_BROKERS_A=a.test:1,b.test:2 KAFKA_TOPIC_A=t KAFKA_TLS_A=on
        KAFKA_SASL_A=on KAFKA_SASL_USERNAME_A=u KAFKA_SASL_PASSWORD_A=p
        KAFKA_SASL_MECHANISM_A=sha512
        AMQP_ENABLE_A=on AMQP_URL_A=amqp://u:p@a.test AMQP_EXCHANGE_A=e AMQP_EXCHANGE_TYPE_A=direct
        NATS_ENABLE=on NATS_ADDRESS=a.test:4222 NATS_SUBJECT=s NATS_CERT_AUTHORITY={tmp_path}/ca
        MQTT_ENABLE_a_b=on MQTT_BROKER_a_b=ssl://a.test:1 MQTT_TOPIC_a_b=t
        MQTT_ENABLE_IDLE=off MQTT_QOS_a_b=0
    """
    given = dict(f"MINIO_NOTIFY_{one}".split("=") for one in text.split())
    monkeypatch.setattr(minio_brokers, "environment", lambda: given)
    for _ in range(2):
        minio_brokers.register(api.tenant.name, "test")

    assert variables.ignored(given) == list(given)[-2:]
    assert EventTarget.objects.filter(format="minio", tenant=api.tenant).count() == 4
    assert stored("A.kafka") == {
        "url": "kafkas://a.test:1,b.test:2",
        "topic": "t",
        "username": "u",
        "password": "p",
        "sasl_mechanism": "scram-sha-512",
    }
    assert stored("A.amqp")["exchange_transient"]
    assert stored("_.nats") == {
        "url": "tls://a.test:4222",
        "subject": "s",
        "ca_cert": PEM["ca_cert"],
    }
    assert stored("a_b.mqtt") == {"url": "mqtts://a.test:1", "topic": "t"}
    (tmp_path / "ca").unlink()
    with pytest.raises(CommandError, match=r"MINIO_NOTIFY_NATS_\*: The file for ca_cert"):
        minio_brokers.register(api.tenant.name, "test")
    for name, value in (("NATS_STREAMING", "on"), ("KAFKA_TLS_A", "si"), ("AMQP_URL_A", "")):
        with pytest.raises(Complaint, match=name):
            variables.settings(given | {f"MINIO_NOTIFY_{name}": value})


def test_a_missing_library_is_named_with_its_install_command(operator, monkeypatch):
    monkeypatch.delitem(sys.modules, "objstore_features.events.brokers.kafka_publisher", False)
    monkeypatch.setitem(sys.modules, "confluent_kafka", None)
    add(operator, "kafka")
    assert "pip install confluent-kafka" in operator.post("event-targets/one/test", expect=400).text


def test_no_client_library_loads_before_an_event_is_sent():
    code = """
import os, sys, django
os.environ["DJANGO_SETTINGS_MODULE"] = "objstore_site.settings"
django.setup()
import objstore_api.rest.resources.events, workers.handlers.notifications.deliver
from objstore_features.events.brokers import batches, validation
assert not {"confluent_kafka", "nats", "paho"} & sys.modules.keys()
"""
    subprocess.run([sys.executable, "-c", code], cwd=REPOSITORY, check=True)


@pytest.mark.parametrize(("kind", "secret"), [("webhook", "token"), ("mqtt", "password")])
def test_another_server_gets_no_stored_secret(operator, tmp_path, kind, secret):
    add(operator, kind, **{secret: "hunter2"}, **({"username": "u"} if kind == "mqtt" else {}))
    before, moved = stored(), {"url": VALID[kind]["url"].replace("broker.test", "127.0.0.1:1")}

    assert f"{secret} again" in operator.patch("event-targets/one", moved, expect=400).text
    with pytest.raises(InvalidArgument, match=f"{secret} again"):
        targets.test_settings("one", kind, actor="test", **moved)
    assert stored() == before

    declared = {"event_targets": {"one": moved | {secret: "hunter2"}}}
    (file := tmp_path / "moved.yaml").write_text(json.dumps(declared))
    run("apply", str(file))
    assert stored() == before | moved


def test_a_redefined_webhook_keeps_its_token_only_on_the_same_server(operator):
    add(operator, "webhook", token="hunter2")
    update = ("events", "add", "one", "--update", "--url")
    run(*update, "http://broker.test/other")
    assert stored()["token"] == "hunter2"

    with pytest.raises(CommandError, match="token again"):
        run(*update, "http://other.test")
    run(*update, "http://other.test", "--token=")
    assert "token" not in stored()
