"""How many local connections a node accepts."""

from contextlib import ExitStack

import pytest

from objstore_core.base.io import descriptors
from storage_nodes.stores.link import Link
from tests.support.nodes import WITHIN_S, RunningNode

# One for quick requests, and four each for slow requests, long runs and short runs.
LINKS_PER_DRIVE = 13


@pytest.mark.cluster
@pytest.mark.extended
async def test_eight_gateways_that_read_ahead_on_twelve_drives_are_all_served(tmp_path):
    descriptors.allow_many()
    node = RunningNode(tmp_path, drives=12)
    node.start()
    with ExitStack() as cleanup:
        cleanup.callback(node.stop)
        for drive in node.drives * 8 * LINKS_PER_DRIVE:
            link = await Link.connect(node.socket, drive, node.key.secret, WITHIN_S)
            cleanup.callback(link.close)
        assert await link.ask("names", None, {}, timeout_s=WITHIN_S) == ([], None)
