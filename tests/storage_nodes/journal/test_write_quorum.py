"""What a journal write reports when too few drives take it."""

import pytest

from objstore_core.base.errors import QuorumNotMet
from storage_nodes.formats.shard_name import parse_name
from storage_nodes.journal import files
from tests.support.nodes import opened, running_node


async def test_the_error_counts_the_drives_that_accepted():
    name = parse_name("0000000000000001-0123456789abcdef.jrn")
    with running_node() as node:
        async with opened(node) as store:
            with pytest.raises(QuorumNotMet, match="needs 3 drives, but 1 accepted"):
                await files.write({1: store}, [1, 2, 3], name, [b"change"])
