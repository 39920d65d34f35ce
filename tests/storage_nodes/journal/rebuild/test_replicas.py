"""Replicas that arrive out of order, or again after a delete, are rebuilt as they were."""

from datetime import UTC, datetime

import pytest

from objstore_core.base.io.streams import Whole
from objstore_core.base.names import new_id
from objstore_features.replication.access.destination_access import Writer
from objstore_features.replication.access.permissions import INTERNAL
from objstore_features.replication.formats.manifest import Manifest
from objstore_features.replication.receiving.receive import commit
from tests.support.journals import copy_changes
from tests.support.rebuilding import take_snapshot


@pytest.mark.parametrize("between", [copy_changes, take_snapshot])
def test_replicas_are_rebuilt(source, between):
    space, ids = source.bucket("Enabled"), [new_id() for _ in range(3)]

    def send(number, action="put"):
        moment = datetime(2020 + number, 1, 1, tzinfo=UTC)
        manifest = Manifest(
            action=action, identity=ids[number], last_modified=moment, size=1, force=True
        )
        writer = Writer(source.do(space, "look"), INTERNAL)
        source.run(commit(space.store, writer, "a", manifest, Whole(b"x")))

    source.do(space, "put", "a", b"local")
    for number in (2, 0, 1):
        send(number)
    between()
    send(1, "delete")
    send(1)
    copy_changes()

    source.rebuild()
    source.check()
