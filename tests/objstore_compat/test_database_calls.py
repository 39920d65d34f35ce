"""Released functions and statements that need a store's database."""

from importlib import import_module
from uuid import uuid4

import pytest
from django.db import connection

from objects.models import Version
from objects.services.reports.simulation import explain
from objects.values.client import ClientInfo
from objstore_core.base.errors import InvalidArgument
from objstore_core.tenants.roles import Identity
from objstore_features.namespace.mirror.sender import Sender
from objstore_features.namespace.models import Mirror
from storage_nodes.models import Drive, Node, Zone
from tests.support.in_process.fixtures import *  # noqa: F403
from workers.runtime import beat


def test_explain_needs_locate_table_only_for_tables(api, bucket):
    def decide(user, action):
        identity = Identity.of_token(api.token)
        return explain(identity, ClientInfo(), user, action=action, bucket=bucket, conditions={})

    assert decide(api.user, "s3:ListBucket").allowed
    assert not decide(None, "s3:ListBucket").allowed
    with pytest.raises(InvalidArgument, match="needs `locate_table`"):
        decide(api.user, "s3tables:CreateTable")


def test_a_senders_steps_send_what_is_pending(api, bucket, monkeypatch):
    api.s3("PUT", f"/{bucket}/pending", b"data")
    version, sent = Version.objects.get(key="pending"), []

    async def transfer(self, store, rows, uploads, gone):
        sent.extend(row["key"] for row in rows)
        return {}

    monkeypatch.setattr(Sender, "_transfer", transfer)
    mirror = Mirror(bucket_id=version.bucket_id, bucket_name=bucket, uses={})
    sender = Sender(None, mirror, "other", merges=False)
    sender.add("version", [(version.id, version.key, version.size)])

    list(sender.steps())

    assert sent == ["pending"]
    assert not sender.pending.exists()


def test_the_beats_statement_queues_a_job(site):
    with connection.cursor() as cursor:
        cursor.execute(beat.QUEUE, {"names": ["sweep_uploads"], "every_s": [60]})

        assert cursor.fetchall() == [("sweep_uploads",)]


def test_renamed_queries_answer(bucket, request):
    cluster = import_module("storage_nodes.cluster")
    node = Node.objects.create(id=uuid4(), name="node", zone=Zone.objects.create(name="zone"))
    drive = Drive.objects.create(id=1000, node=node, uuid=uuid4(), path="/drive")
    request.addfinalizer(drive.delete)

    assert cluster.drive_by(str(drive.uuid)) == drive
    assert drive.path in cluster.drive_line(drive).values()
    assert import_module("workers.journal_rows").lag_s() > 0
