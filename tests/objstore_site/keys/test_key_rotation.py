"""Rotation with real node daemons. The command runs in this process, on the first host."""

import asyncio
import os
import shutil
import threading
from base64 import b64decode
from collections import Counter
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, HTTPServer

import psycopg
import pytest
from django.contrib.auth.models import User

from buckets.models import StorageClass
from objects.tiers import remote
from objstore_core.base import crypto, failpoints, key_files
from objstore_core.base.config import config, override
from objstore_core.base.errors import (
    CapabilityRefused,
    ConfigurationError,
    FailpointRaised,
    OperationAborted,
)
from objstore_core.base.key_files import Kind, Phase
from objstore_core.kms import control
from objstore_core.kms.models import KmsKey
from objstore_core.tenants import accounts, audit, second_factor
from objstore_core.tenants.keyring import keyring
from objstore_core.tenants.models import AccessKey, SecondFactor
from objstore_features.events import targets
from objstore_features.events.senders import Destination
from objstore_features.health import acknowledgements
from objstore_features.identity import host_keys
from objstore_features.replication.models import Remote
from objstore_features.replication.peers.remote_client import secret_of
from objstore_site.home import membership
from objstore_site.home.membership import Membership
from objstore_site.keys import exporting, nodes, resealing, rotation, status
from objstore_site.status import keys as status_keys
from objstore_site.status.report import Report
from storage_nodes.cluster.registration import cluster_key, register_node
from storage_nodes.models import Drive, Node
from storage_nodes.node import key_envelope, keyfile
from storage_nodes.stores.http import HttpNode
from tests.support.commands import run, run_json
from tests.support.nodes import RunningNode


@pytest.fixture
def hosts(database, tmp_path, monkeypatch, disarmed):
    monkeypatch.setattr(rotation, "_SETTLE_S", 0)
    first = RunningNode(tmp_path / "a", name="a")
    crypto.key_file(path_of(first, Kind.MASTER))
    shutil.copytree(first.home / "keys", tmp_path / "b" / "keys")
    both = [first, RunningNode(tmp_path / "b", name="b")]
    try:
        with on(first):
            for host in both:
                start(host)
            yield both
    finally:
        for host in both:
            host.kill()


def on(host):
    return override(
        crypto={"master_key_file": path_of(host, Kind.MASTER)},
        nodes={"key_file": path_of(host, Kind.NODE)},
    )


def start(host):
    host.settings["OBJSTORE_CRYPTO_MASTER_KEY_FILE"] = str(path_of(host, Kind.MASTER))
    host.start()
    register_node(zone="z", name=host.name, address=host.address, socket=None, drives=host.paths)


def path_of(host, kind):
    return host.home / "keys" / f"{kind}.key"


def keys_of(host, kind):
    return key_files.read(kind, path_of(host, kind))


def rotate(kind, **options):
    options = {"say": lambda text: None, "wait_s": 0, "grace_s": 0, **options}
    return rotation.Rotation(kind=kind, **options).run()


def ask(host, secret, method="GET", path="/keys", body=None):
    async def once():
        node = HttpNode(host.address, secret=secret, timeout_s=60)
        try:
            return await node.ask(method, path, operation="keys", subject=host.name, body=body)
        finally:
            await node.close()

    return asyncio.run(once())


def store_secrets():
    """One secret of each kind, sealed by the code that owns it; a function that reads them all."""
    created = accounts.create_tenant("acme")
    control.create("local")
    control.rotate("local")
    targets.add("hook", "webhook", Destination(url="http://127.0.0.1:1/"), actor="test")
    login = User.objects.create(username="ann")
    SecondFactor.objects.create(
        user=login, secret=second_factor.new_key(login), recovery_digests=[]
    )
    StorageClass.objects.create(
        name="COLD", coldness=1, backend="x", options=remote.seal_options("COLD", {"a": 1})
    )
    other = Remote(name="other", is_objstore=True)
    other.secret = keyring().seal("remote secret", f"remote:{other.id}")
    other.save()
    host_keys._stored("ed25519")

    def read():
        sealed_keys = [reference for _, reference in KmsKey.objects.get(name="local").versions]
        return (
            keyring().open(AccessKey.objects.get().secret, created.access_key),
            [crypto.open_sealed(b64decode(one), "kms-key") for one in sealed_keys],
            targets._destination(targets.find("hook")),
            second_factor.setup_key(login, bytes(SecondFactor.objects.get().secret)),
            remote.open_options("COLD", bytes(StorageClass.objects.get(name="COLD").options)),
            secret_of(Remote.objects.get()),
            host_keys._stored("ed25519"),
        )

    return read


@pytest.mark.parametrize("kind", Kind)
def test_a_rotation_that_is_stopped_at_any_step_resumes_on_either_host(hosts, kind):
    read = store_secrets()
    secrets, backup_key = read(), crypto.seal(b"data key", "backup")
    stops = [(point, n) for point in ("wrote_own", "sent_one", "phase_reached") for n in (1, 2, 3)]
    stops += [("resealed_one", n) for n in (1, 6)] if kind is Kind.MASTER else []
    # The first three run twice, so each is resumed once on either host.
    for turn, (point, nth) in enumerate(stops[:3] + stops):
        old = keys_of(hosts[0], kind).current
        failpoints.arm(f"keys.{point}=raise@{nth}")
        with pytest.raises(FailpointRaised):
            rotate(kind)
        failpoints.arm("")
        for host in hosts:
            with on(host):
                assert read() == secrets
                assert [node.problem for node in nodes.survey()] == ["", ""]
                cluster_key()

        with on(hosts[turn % 2]):
            assert rotate(kind) == rotation.Result(Phase.FINISHED, is_installed=True)
        first, second = (keys_of(host, kind) for host in hosts)
        assert first.accepted == second.accepted == (first.current,) != (old,)
        assert resealing.count() == Counter(current=8)
        if kind is Kind.NODE:
            for host in hosts:
                with pytest.raises(CapabilityRefused):
                    ask(host, bytes(old))
    assert crypto.open_sealed(backup_key, "backup") == b"data key"


def test_a_host_that_is_down_is_named_and_waited_for_unless_its_drives_are_removed(hosts):
    first, second = hosts
    original = path_of(first, Kind.NODE).read_text()
    second.kill()
    with pytest.raises(OperationAborted, match=r"without b \(http"):
        rotate(Kind.NODE)
    assert path_of(first, Kind.NODE).read_text() == original

    def start_when_named(text):
        if text.startswith("Waiting for b "):
            start(second)

    rotate(Kind.NODE, say=start_when_named, wait_s=600)
    assert len(keys_of(second, Kind.NODE).generations) == 2

    Drive.objects.filter(node__name="b").update(state=Drive.State.REMOVED)
    rotate(Kind.NODE)
    assert [len(keys_of(host, Kind.NODE).generations) for host in hosts] == [3, 2]
    with on(second), pytest.raises(ConfigurationError, match="not this cluster's node key"):
        cluster_key()


class EarlierRelease(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(404)
        self.end_headers()
        self.wfile.write(b'{"code": "InvalidArgument", "message": "Not Found"}')


def test_refusals_change_nothing(hosts, database, tmp_path, monkeypatch):
    def refused(error, message):
        with pytest.raises(error, match=message):
            rotate(Kind.MASTER)
        assert len(keys_of(hosts[0], Kind.MASTER).generations) == 1

    with psycopg.connect(database) as rival:
        rival.execute("SELECT pg_advisory_xact_lock(%s)", [rotation._LOCK])
        refused(OperationAborted, "Another key rotation")
    with monkeypatch.context() as patch:
        patch.setattr(nodes, "other_database_clients", lambda states: ["192.0.2.1"])
        refused(ConfigurationError, "192.0.2.1.*--shared-files")
    with monkeypatch.context() as patch:
        patch.setattr(key_files, "is_writable", lambda path: False)
        refused(ConfigurationError, "read-only on this host.*--output")
    path_of(hosts[1], Kind.MASTER).write_text("ab" * 32)
    refused(ConfigurationError, "uses a master key that this host does not have")
    assert "differs" in run("keys", "status")
    with HTTPServer(("127.0.0.1", 0), EarlierRelease) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            Node.objects.filter(name="b").update(address=f"http://127.0.0.1:{server.server_port}")
            refused(ConfigurationError, "Upgrade b ")
        finally:
            server.shutdown()


def test_the_node_key_alone_does_not_replace_the_master_key(hosts):
    host = hosts[1]
    before = keys_of(host, Kind.MASTER)

    def send(keys, known_key):
        public = ask(host, host.key.secret, "POST", "/keys/offer")
        envelope = key_envelope.seal(keys.to_text(), public, known_key)
        ask(host, host.key.secret, "PUT", "/keys/master", envelope)

    with pytest.raises(CapabilityRefused):
        send(before.staged(), host.key.secret)
    unrelated = key_files.parse(Kind.MASTER, "ab" * 32).staged()
    with pytest.raises(ConfigurationError, match="different or newer"):
        send(unrelated, before.current)
    assert keys_of(host, Kind.MASTER) == before


@pytest.mark.parametrize("kind", Kind)
def test_an_operator_installs_each_phase_where_the_keys_are_read_only(hosts, kind, tmp_path):
    read, output = store_secrets(), tmp_path / "next.key"
    secrets = read()
    for phase in Phase:
        assert rotate(kind, output=output) == rotation.Result(phase, is_installed=False)
        shutil.copy(output, path_of(hosts[0], kind))
        with pytest.raises(OperationAborted, match=r"b .* does not have"):
            rotate(kind, output=output)
        shutil.copy(output, path_of(hosts[1], kind))
    assert len(keys_of(hosts[1], kind).generations) == 2
    assert (read(), resealing.count()) == (secrets, Counter(current=8))


def test_a_database_from_before_the_rotations_works_and_status_says_what_is_left(hosts, tmp_path):
    read = store_secrets()
    secrets, sealed, fingerprint = read(), AccessKey.objects.get().secret, cluster_key().fingerprint
    assert "No export of the keys" in run("keys", "status")
    exporting.export_keys(config(), tmp_path / "export", "a passphrase", overwrite=False)
    with on(hosts[1]):
        assert list(status.check(config())) == []
    path_of(hosts[1], Kind.NODE).chmod(0o640)
    for kind in Kind:
        rotate(kind)
    assert os.stat(path_of(hosts[1], Kind.NODE)).st_mode & 0o777 == 0o640

    AccessKey.objects.update(secret=sealed)
    Node.objects.update(key_fingerprint=fingerprint)
    keyring().verify()
    assert (read(), cluster_key()) == (secrets, keyfile.load(path_of(hosts[0], Kind.NODE)))
    report = run_json("keys", "status")
    assert report["secrets"] == {"current": 7, "outdated": 1, "unreadable": 0}
    export, outdated = (finding["problem"] for finding in report["findings"])
    assert "older than the last rotation" in export
    assert "earlier master key" in outdated


def test_status_warns_of_a_cluster_with_one_host_and_no_export(hosts, tmp_path, monkeypatch):
    monkeypatch.setattr(status_keys, "remembered_drives", lambda home: [tmp_path / "disk"])

    def text(*states):
        status_keys.add_keys(report := Report(home=""), config(), states)
        return report.to_text()

    first, second = nodes.survey()
    assert "Warning: The keys are only in" in text(first, second)
    for other, count in ((second, "2 hosts"), (nodes.survey(down=["b"])[1], "1 host")):
        found = text(first, replace(other, address="http://other:9101"))
        assert f"on {count}, with no record of an export" in found
        assert "Warning" not in found
    exported = [keys_of(hosts[1], kind).fingerprints[-1] for kind in Kind]
    assert text(first, replace(second, exported=exported)).endswith("have been exported.")


def test_the_dashboard_has_a_clusters_key_warnings_without_asking_its_nodes(
    hosts, tmp_path, monkeypatch
):
    monkeypatch.setattr(status_keys, "remembered_drives", lambda home: [tmp_path / "disk"])
    monkeypatch.setattr(nodes, "_describe", None)

    def codes():
        return {one.code for one in acknowledgements.recorded().open if "keys" in one.code}

    audit.record("test", "cluster.remove_host", "gone")
    assert codes() == set()
    monkeypatch.setattr(membership, "read", lambda home: Membership(address="127.0.0.1", zone="z"))
    assert codes() == {"keys", "keys-on-removed-host"}
    exporting.export_keys(config(), tmp_path / "export", "a passphrase", overwrite=False)
    assert codes() == {"keys-on-removed-host"}
    path_of(hosts[0], Kind.MASTER).write_text("damaged")
    assert "keys-unchecked" in codes()


def test_only_the_host_that_is_alone_warns_whatever_its_home_is_called(
    hosts, tmp_path, monkeypatch
):
    monkeypatch.setattr(status_keys, "remembered_drives", lambda home: [tmp_path / "disk"])
    Drive.objects.filter(node__name="b").update(state=Drive.State.REMOVED)

    def warnings_on(node):
        host = Membership(address="127.0.0.1", zone="z", node=node)
        monkeypatch.setattr(membership, "read", lambda home: host)
        status_keys.survey_keys(report := Report(home=""), config(), ())
        return [one.acknowledgement_key for one in report.problems]

    assert warnings_on("b") == []
    [warning] = warnings_on("a")
    (tmp_path / "link").symlink_to(hosts[0].home)
    with override(crypto={"master_key_file": tmp_path / "link" / "keys" / "master.key"}):
        assert warnings_on("a") == [warning]


def test_status_asks_only_the_nodes_that_answered_for_their_keys(hosts):
    for asked, count in ((["a"], "1 host"), ([], "0 hosts")):
        status_keys.survey_keys(report := Report(home=""), config(), asked)
        assert f"found on {count}" in report.keys


def test_status_names_a_removed_host_until_both_keys_are_rotated_without_it(hosts):
    def advice_after(kind, *phases):
        for phase in phases:
            audit.record("test", "keys.rotate", kind, phase=phase)
        status_keys.add_keys(report := Report(home=""), config(), [])
        return "".join(one.fix for one in report.problems if one.subject == "gone")

    assert not advice_after("master", "staged")
    audit.record("test", "cluster.remove_host", "gone")
    assert "rotate master" in advice_after("master", "finished")
    assert "rotate master" not in advice_after("master", "staged", "finished")
    assert "rotate node" in advice_after("node", "staged")
    assert not advice_after("node", "finished")
