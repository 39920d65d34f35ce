"""Delivery to RabbitMQ, nats-server, Mosquitto and librdkafka's mock cluster."""

import base64
import binascii
import json
import socket
import struct
from contextlib import ExitStack, nullcontext, suppress
from functools import cache
from unittest.mock import patch
from urllib.parse import quote

import psutil
import pytest
from confluent_kafka import KafkaError
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from django.db.models.functions import Now

from objstore_core.base import config
from objstore_core.base.errors import ServiceUnavailable
from objstore_core.base.names import random_hex
from objstore_core.jobs.step import NotYet
from objstore_features.audit.delivery import deliver as deliver_trail
from objstore_features.audit.models import Trail
from objstore_features.events import delivery
from objstore_features.events.brokers import connections
from objstore_features.events.models import Delivery, EventTarget
from objstore_features.events.senders import SENDERS, Destination, SendFailed
from objstore_features.events.targets import SENT_SECRETS
from tests.support.dripping import dripping
from tests.support.event_brokers.base import LOGIN, PASSWORD, USER
from tests.support.event_brokers.relays import relay, serving
from tests.support.event_brokers.running import BROKERS, running_broker
from tests.support.in_process.logins import logged_in
from tests.support.journals import settle
from tests.support.local_store import wait_for
from workers.handlers.notifications.deliver import deliver
from workers.handlers.notifications.events import events


def on(*kinds):
    return pytest.mark.parametrize("kind", kinds or BROKERS)


@pytest.fixture(scope="module")
def brokers():
    with ExitStack() as stack:
        yield cache(lambda kind: stack.enter_context(running_broker(kind)))


@pytest.fixture
def broker(brokers, kind):
    return brokers(kind)


@pytest.fixture(autouse=True)
def patient(site, monkeypatch):
    monkeypatch.setattr(connections, "TIMEOUT_S", 60)
    yield
    connections.close_idle()
    EventTarget.objects.all().delete()


class Target:
    def __init__(self, operator, broker, **limits):
        self.operator, self.broker, self.name = operator, broker, f"t{random_hex(8)}"
        self.options = broker.target(self.name, **limits)
        self.secrets = {name: self.options[name] for name in self.options.keys() & SENT_SECRETS}
        body = {"name": self.name, "kind": broker.kind, **self.options}
        operator.post("event-targets", body, expect=201)
        self.row = EventTarget.objects.get(name=self.name)

    def change(self, **options):
        self.operator.patch(f"event-targets/{self.name}", self.secrets | options, expect=200)
        self.secrets |= {name: options[name] for name in self.secrets.keys() & options}

    def queue(self, *labels, padding=0):
        """A label's first letter is its key."""
        for label in labels:
            record = {"label": label, "padding": "x" * padding}
            Delivery.objects.create(target=self.row, bucket="b", key=label[0], record=record)

    def deliver(self, timeout_s=60):
        """One job, without waiting for back-offs. Returns how many events are left."""
        Delivery.objects.exclude(retry_at=None).update(retry_at=Now())
        with suppress(NotYet), patch.object(connections, "TIMEOUT_S", timeout_s):
            list(deliver(self.name, None, None))
        self.row.refresh_from_db()
        return Delivery.objects.count()

    def arrived(self):
        """The labels by key, in the order of their first arrival."""
        labels = [r["label"] for one in self.broker.received(self.name) for r in one["Records"]]
        return sorted(dict.fromkeys(labels), key=lambda label: label[0])

    def expect(self, *labels):
        wait_for(lambda: len(self.arrived()) >= len(labels), "the events")
        assert self.arrived() == list(labels)

    def trial(self, expect, **options):
        # librdkafka retries until the time is up.
        timeout_s = 0.7 if (self.broker.kind, expect) == ("kafka", 400) else 60
        with patch.object(connections, "TIMEOUT_S", timeout_s):
            return trial(self.operator, expect, existing=self.name, **self.secrets | options)


def trial(operator, expect, **body):
    return operator.post("connection-tests/event-targets", body, expect=expect).json()["detail"]


@pytest.fixture
def target(operator, broker):
    return Target(operator, broker)


@on()
def test_events_arrive_in_both_formats_on_one_connection(api, bucket, broker, target):
    rules = [{"target": target.name, "events": ["s3:ObjectCreated:*"]}]
    api.put(f"buckets/{bucket}/notifications", {"rules": rules}, expect=200)
    with patch.object(connections.address, "parse", wraps=connections.address.parse) as connects:
        for style in ("s3", "minio"):
            EventTarget.objects.update(format=style)
            api.put(f"buckets/{bucket}/objects/é", b"x", expect=200)
            settle()
            list(events("", None, None))
            assert target.deliver() == 0

    wait_for(lambda: len(broker.received(target.name)) == 2, "the events")
    first, second = broker.received(target.name)
    assert first["Records"][0]["eventName"] == "ObjectCreated:Put"
    assert (second["EventName"], second["Key"]) == ("s3:ObjectCreated:Put", f"{bucket}/é")
    assert connects.call_count == 1
    if broker.kind == "kafka":
        assert {one.key().decode() for one in broker.records(target.name)} == {f"{bucket}/é"}


@on()
def test_a_silent_broker_loses_nothing(broker, target):
    target.queue("a1")
    assert target.deliver() == 0
    target.queue("a2", "b1", "a3")
    with broker.frozen():
        assert target.deliver(timeout_s=0.3) == 3
    assert "did not answer" in target.row.last_error

    assert (target.deliver(), target.row.last_error) == (0, "")
    target.expect("a1", "a2", "a3", "b1")


@on("kafka", "nats", "mqtt")  # RabbitMQ starts slowly; tests/cluster kills it
def test_a_restart_loses_nothing_and_an_idle_connection_is_replaced(broker, target):
    target.queue("a1", "a2")
    broker.kill()
    left = target.deliver(timeout_s=0.3)
    broker.start()
    assert (left, target.deliver()) == (2, 0)
    target.expect("a1", "a2")

    broker.kill()
    broker.start()
    target.queue("a3")
    assert target.deliver() == 0
    target.expect("a1", "a2", "a3")


@on("amqp", "nats")
def test_a_full_broker_makes_no_dead_letters_and_keeps_the_order(operator, broker):
    target = Target(operator, broker, limit=2)
    target.queue("a1", "b1", "c1", "c2", "a2", "c3")
    for _ in range(delivery.MAX_REJECTIONS + 1):
        assert target.deliver() == 4
    assert "refused the event" in target.row.last_error

    wait_for(lambda: target.arrived() and not target.deliver(), "the queue to drain")
    target.expect("a1", "a2", "b1", "c1", "c2", "c3")


@pytest.mark.parametrize(
    ("kind", "padding"),
    [("nats", 9000), ("mqtt", 9000), ("mqtt", 7000), ("amqp", 9000), ("kafka", 1_100_000)],
)
def test_an_oversized_event_holds_back_only_its_key_and_becomes_a_dead_letter(target, padding):
    target.queue("a1", padding=padding)
    target.queue("a2", "b1")
    assert target.deliver() == 2
    for _ in range(delivery.MAX_REJECTIONS):
        target.deliver()

    assert Delivery.objects.get().dead
    target.expect("a2", "b1")


@on("kafka")
def test_kafka_errors_keep_events_queued_and_a_refused_batch_is_split(broker, target):
    target.queue("a1")
    broker.fail_next(KafkaError.TOPIC_AUTHORIZATION_FAILED)
    assert target.deliver() == 1
    assert "authorization failed" in target.row.last_error

    target.queue("b1", "c1")
    broker.fail_next(KafkaError.NOT_ENOUGH_REPLICAS, KafkaError.MSG_SIZE_TOO_LARGE)
    assert target.deliver() == 0
    target.expect("a1", "b1", "c1")


@pytest.mark.parametrize(
    ("kind", "options", "reason"),
    [
        ("amqp", {"routing_key": "absent"}, "no queue"),
        ("amqp", {"exchange": "absent"}, "no exchange"),
        ("amqp", {"password": "hunter3"}, "ACCESS_REFUSED"),
        ("nats", {"subject": "absent"}, "No JetStream stream"),
        ("nats", {"subject": "denied"}, "permissions violation"),
        ("nats", {"subject": "denied", "jetstream": False}, "permissions violation"),
        ("nats", {"password": "hunter3"}, "Authorization Violation"),
        ("mqtt", {"topic": "denied"}, "Not authorized"),
        ("mqtt", {"password": "hunter3"}, "Not authorized"),
    ],
)
def test_what_the_broker_does_not_take_stays_queued(target, options, reason, caplog):
    target.change(**options)
    target.queue("a1", "b1")

    assert target.deliver() == 2
    assert reason in target.row.last_error
    assert "hunter" not in target.row.last_error + caplog.text


@on()
def test_tls_verifies_both_sides(broker, target):
    secure = {"url": broker.tls_url, **broker.certificates}
    untrusted = secure | {"ca_cert": ""}
    with getattr(broker, "behind_tls", nullcontext)():
        target.trial(200, **secure)
        target.trial(400, **untrusted)
        target.trial(400, **secure | {"url": broker.tls_url.replace("localhost", "127.0.0.1")})
        target.trial(400, **secure | {"client_cert": "", "client_key": ""})
        target.trial(200, **untrusted, tls_skip_verify=True)
        with config.override(outbound={"ca_file": broker.home / "ca_cert"}):
            target.trial(200, **untrusted)
        target.change(**secure)
        labels = [f"{chr(0x100 + number)}1" for number in range(150)]
        target.queue(*labels, padding=5000)
        assert target.deliver() == 0
    target.expect(*labels)


@on("amqp")
def test_amqp_creates_a_missing_exchange_and_logs_in_by_certificate(broker, target):
    target.change(url=broker.tls_url, username="", password="", **broker.certificates)
    target.change(exchange=target.name, exchange_type="fanout")
    record = {"eventSource": "minio:s3", "eventName": "s3:ObjectCreated:Put"}
    Delivery.objects.create(target=target.row, bucket="b", key="k", record=record)
    assert target.deliver() == 1
    target.change(exchange_transient=True)  # no longer matters

    with broker.channel() as channel:
        channel.exchange_declare(target.name, "fanout", durable=True, auto_delete=False)
        channel.queue_bind(target.name, target.name)
        assert target.deliver() == 0
        message = channel.basic_get(target.name)
    assert message.headers == {"minio-bucket": "b", "minio-event": "s3:ObjectCreated:Put"}
    assert (message.delivery_mode, message.content_type) == (2, "application/json")


@on("nats")
def test_core_nats_waits_for_a_flush_and_tries_each_server(broker, target, monkeypatch):
    monkeypatch.setattr("nats.aio.client.shuffle", list.reverse)
    target.change(jetstream=False, url=f"{broker.url},127.0.0.1:{broker.other_ports[0]}")
    target.queue("a1")
    assert target.deliver() == 0
    target.queue("a2")
    with broker.frozen():
        assert target.deliver(timeout_s=0.3) == 1
    assert target.deliver() == 0
    target.expect("a1", "a2")


@on("nats")
def test_core_nats_needs_the_answer_to_a_ping_that_follows_the_events(target):
    def reads_no_event(client):
        client.sendall(b'INFO {"max_payload": 8000}\r\n')
        with client.makefile("rb") as lines:
            for line in lines:
                if line.startswith(b"PUB"):
                    lines.read()
                elif line.startswith(b"PING"):
                    client.sendall(b"PONG\r\n")

    with serving(reads_no_event) as port:
        target.change(jetstream=False, url=f"nats://127.0.0.1:{port}")
        target.queue("a1")
        assert target.deliver(timeout_s=1) == 1


def nkey(prefix, raw):
    checksum = binascii.crc_hqx(prefix + raw, 0).to_bytes(2, "little")
    return base64.b32encode(prefix + raw + checksum).decode().rstrip("=")


def nats_logins():
    """For each way to log in, the server's configuration and the target's options."""
    key = Ed25519PrivateKey.generate()
    seed = nkey(b"\x95\x00", key.private_bytes_raw())
    operator, account, user = (
        nkey(prefix, key.public_key().public_bytes_raw()) for prefix in (b"\x70", b"\x00", b"\xa0")
    )
    system = nkey(b"\x00", bytes(32))

    def encoded(raw):
        return base64.urlsafe_b64encode(raw).decode().rstrip("=")

    def jwt(issuer, subject, kind, **more):
        claims = {"iss": issuer, "sub": subject, "nats": {"type": kind, "version": 2, **more}}
        parts = ({"typ": "JWT", "alg": "ed25519-nkey"}, claims)
        signed = ".".join(encoded(json.dumps(part).encode()) for part in parts)
        return f"{signed}.{encoded(key.sign(signed.encode()))}"

    unlimited = dict.fromkeys(("subs", "data", "payload", "conn"), -1)
    accounts = {one: jwt(operator, one, "account", limits=unlimited) for one in (account, system)}
    trusting = f'operator: "{jwt(operator, operator, "operator")}"\nsystem_account: {system}\n'
    trusting += f"resolver: MEMORY\nresolver_preload: {json.dumps(accounts)}"
    file = f"-----BEGIN NATS USER JWT-----\n{jwt(account, user, 'user', **unlimited)}\n\n{seed}\n"
    return {
        "token": ("authorization { token: hunter2 }", {"token": "hunter2"}),
        "nkey": (f"authorization {{ users: [{{nkey: {user}}}] }}", {"credentials": seed}),
        "creds": (trusting, {"credentials": file}),
    }


@pytest.mark.parametrize("method", ["token", "nkey", "creds"])
def test_nats_logins(operator, method):
    authorization, login = nats_logins()[method]
    with running_broker("nats", authorization) as broker:
        trial(operator, 400, kind="nats", url=broker.url, subject="s")
        trial(operator, 200, kind="nats", url=broker.url, subject="s", **login)


@on("mqtt")
def test_mqtt_works_over_websockets(broker, target):
    target.change(url=broker.websocket_url)
    target.queue("a1", "b1", "a2")
    assert target.deliver() == 0
    target.expect("a1", "a2", "b1")


@on("mqtt")
@pytest.mark.parametrize("refusal", [b"", b"\x20\x02\x00\x01"])
def test_mqtt_falls_back_to_version_3(broker, target, refusal):
    def old_broker(client):
        if b"MQTT\x05" in client.recv(100, socket.MSG_PEEK):
            client.recv(1000)
            client.sendall(refusal)
        else:
            relay(client, broker.port)

    with serving(old_broker) as port:
        target.trial(200, url=f"mqtt://127.0.0.1:{port}")


@pytest.mark.parametrize(
    ("mechanism", "start"), [("plain", f"\0{USER}\0{PASSWORD}"), ("scram-sha-512", f"n,,n={USER},")]
)
def test_kafka_starts_a_sasl_login_and_reports_its_refusal(operator, mechanism, start):
    """The mock cluster has no SASL, so this plays a broker up to the first SASL message."""
    requests = []
    versions = b"".join(
        struct.pack(">hhhx", key, 0, last)
        for key, last in ((3, 4), (11, 0), (17, 1), (18, 3), (36, 0))
    )
    answers = (b"\0\0\x06" + versions + bytes(5), bytes(6), b"\0\x3a\0\x06denied" + bytes(4))

    def refuse(client):
        with client.makefile("rb") as stream:
            for answer in answers:
                requests.append(request := stream.read(int.from_bytes(stream.read(4))))
                client.sendall((len(answer) + 4).to_bytes(4) + request[4:8] + answer)
            stream.read()

    with serving(refuse) as port:
        options = {"url": f"kafka://127.0.0.1:{port}", "topic": "t", "sasl_mechanism": mechanism}
        assert "denied" in trial(operator, 400, kind="kafka", **options, **LOGIN)
    assert mechanism.upper().encode() in requests[1]
    assert start.encode() in requests[2]


@pytest.mark.parametrize(
    ("kind", "option", "start"),
    [
        ("kafka", "topic", b"\x00\x01\x00\x00"),
        ("amqp", "exchange", b"\x01\x00\x00\x00\x01\x00\x00"),
        ("nats", "subject", b"INFO "),
        ("mqtt", "topic", b"\x20\xff\x7f"),
    ],
)
def test_a_broker_that_drips_its_answer_is_cut_off(operator, monkeypatch, kind, option, start):
    monkeypatch.setattr(connections, "TIMEOUT_S", 0.3)
    monkeypatch.setattr(connections, "_GRACE_S", 0.2)
    with dripping(start) as peer:
        trial(operator, 400, kind=kind, url=f"{kind}://127.0.0.1:{peer.port}", **{option: "x"})
        wait_for(lambda: not peer.connected(), "the connection to be closed")


@on()
def test_an_idle_connection_is_closed(broker, target, monkeypatch):
    def sockets():
        found = psutil.Process().net_connections()
        return {one.laddr for one in found if one.raddr and one.raddr.port == broker.port}

    before = sockets()
    monkeypatch.setattr(connections, "IDLE_S", 0)
    target.queue("a1")
    assert target.deliver() == 0
    wait_for(lambda: len(sockets()) <= max(len(before), broker.kind == "mqtt"), "the close")


@on()
def test_the_dashboard_tests_a_broker_before_saving_it(operator, broker):
    form = broker.target("unsaved") | {"do": "test", "format": "s3"}
    page = logged_in(operator).post(f"/ui/integrations/targets/new/?kind={broker.kind}", form)

    assert "The test passed" in page.text
    assert wait_for(lambda: broker.received("unsaved"), "the event")[0]["Event"] == "s3:TestEvent"


@pytest.mark.parametrize(
    ("kind", "options", "reason"),
    [
        ("nats", {"subject": "absent", "jetstream": False}, "JetStream"),
        ("mqtt", {"topic": "unheard"}, "no subscriber"),
    ],
)
def test_audit_records_wait_while_the_broker_keeps_nothing(api, bucket, target, options, reason):
    api.put(f"buckets/{bucket}/audit", {"event_target": target.name}, expect=200)
    trail = Trail.objects.get(name=bucket)
    target.change(**options)
    with pytest.raises(ServiceUnavailable, match=reason):
        list(deliver_trail(trail))
    target.change(**target.options)
    assert sum(deliver_trail(trail)) == 2


@on("nats")
def test_core_nats_is_refused_for_an_audit_trail(api, bucket, target):
    target.change(jetstream=False)
    refused = api.put(f"buckets/{bucket}/audit", {"event_target": target.name}, expect=400)
    assert "JetStream" in refused.json()["detail"]


@on("amqp")
def test_an_oversized_celery_task_is_rejected_and_the_next_is_sent(broker, target):
    url = f"amqp://{USER}:{quote(PASSWORD, safe='')}@127.0.0.1:{broker.port}//"
    with SENDERS["celery"]("test", Destination(url=url, task="t", queue=target.name)) as send:
        with pytest.raises(SendFailed) as failure:
            send({"padding": "x" * 9000})
        send({})
    assert failure.value.is_rejection
