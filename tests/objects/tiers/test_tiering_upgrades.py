"""Levels and reservations wait until every host runs a release that knows them."""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from buckets import control
from buckets.configuration.audit import BucketAudit
from buckets.configuration.iceberg import IcebergCatalog
from buckets.configuration.mfa_delete import MfaDelete
from buckets.models import AccessLevel
from objstore_core.base import clock
from objstore_core.base.config import override
from objstore_core.base.errors import OperationAborted
from objstore_core.base.names import new_id
from objstore_core.base.version import FEATURES
from storage_nodes.cluster import compression
from storage_nodes.models import Drive, GroupReservation, Node, Zone
from storage_nodes.node.keyfile import load_or_create


@pytest.fixture
def host(site, tmp_path):
    """A node that answers `GET /drives` as the previous release does."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps(self.server.answer).encode())

    load_or_create(key_file := tmp_path / "node.key")
    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    with server, override(nodes={"key_file": key_file}):
        server.answer = {"node": "rack-2", "drives": [], "version": "0.1.0"}
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        node = Node.objects.create(
            id=new_id(),
            name="rack-2",
            zone=Zone.objects.create(name="z"),
            address=f"http://127.0.0.1:{server.server_port}",
            last_seen=clock.now(),
        )
        Drive.objects.create(id=1000, node=node, uuid=node.id, path="/drive", group="fast")
        yield server
        server.shutdown()
        for row in (Drive.objects.get(node=node), node, node.zone):
            row.delete()


def test_an_earlier_release_blocks_levels_and_reservations_also_while_it_is_down(
    host, api, operator
):
    def switch_on(expect):
        return [
            operator.patch("tiering/levels/infrequent", {"storage_policy": "rep-2"}, expect=expect),
            operator.put("group-reservations/fast", {"tenant": api.tenant.name}, expect=expect),
        ]

    assert all("Upgrade rack-2 first" in answer.text for answer in switch_on(409))
    assert not AccessLevel.objects.exists()
    assert not GroupReservation.objects.exists()

    host.answer["features"] = FEATURES
    switch_on(200)
    host.shutdown()
    host.server_close()
    node = Node.objects.filter(name="rack-2")
    node.update(state="down", features=[])
    switch_on(409)
    node.update(features=FEATURES)
    switch_on(200)


@pytest.mark.parametrize(
    "document", [BucketAudit(event_target="any"), IcebergCatalog(), MfaDelete(1)]
)
def test_an_earlier_release_blocks_the_settings_that_it_would_ignore(host, api, document):
    bucket = control.create(api.tenant.id, new_id().hex, region="", object_lock=True)
    host.answer["features"] = [one for one in FEATURES if one != document.KIND]
    with pytest.raises(OperationAborted, match="Upgrade rack-2 first"):
        control.configure(bucket.id, document)
    assert document.KIND not in control.get(bucket.name).documents

    host.answer["features"] = FEATURES
    control.configure(bucket.id, document)
    assert document.KIND in control.get(bucket.name).documents


def test_an_earlier_release_blocks_compression(host, operator):
    refused = operator.put("cluster/compression", {"enabled": True}, expect=409)
    assert "Upgrade rack-2 first" in refused.text
    with override(coding={"compression": True}):
        [warning] = compression.apply_setting(actor="test")
        assert "Upgrade rack-2 first" in warning
        assert not compression.is_enabled()

        host.answer["features"] = FEATURES
        assert compression.apply_setting(actor="test") == []
    assert compression.is_enabled()
