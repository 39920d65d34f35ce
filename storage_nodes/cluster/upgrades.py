"""Refusing a feature while a host or cell still runs a release that lacks it."""

from __future__ import annotations

import asyncio
import json

from django.db.models import Q, QuerySet

from objstore_core.base.config import config
from objstore_core.base.errors import OperationAborted, StoreError
from objstore_core.base.version import (
    features_of,
)
from objstore_core.django_helpers import statements
from storage_nodes.models import Drive, Node
from storage_nodes.node.keyfile import load

_TIMEOUT_S = 5.0
_OTHER_CELLS = """
SELECT name, coalesce(report::text, '{}') FROM namespace_cell
  LEFT JOIN namespace_cell_status USING (name) WHERE name <> (SELECT cell FROM namespace) ORDER BY 1
"""


def cells_without(feature: str) -> list[str]:
    """The other cells of the namespace that have not reported the feature."""
    reports = statements.rows(_OTHER_CELLS)
    return [name for name, report in reports if feature not in features_of(json.loads(report))]


def is_on_all_hosts(feature: str) -> bool:
    """As far as the nodes have last reported."""
    reports = _counting_nodes().values_list("features", flat=True)
    return all(feature in (features or ()) for features in reports)


def require_on_all_hosts(feature: str, consequence: str) -> None:
    """`OperationAborted` if a node does not report the feature. It can take five seconds.

    A node that does not answer counts with its last known release, until its drives are removed.
    """
    from storage_nodes.stores.http import HttpNode  # noqa: PLC0415  few commands get here

    nodes = list(_counting_nodes().values_list("name", "address", "features"))
    if not nodes:
        return
    secret = load(config().nodes.key_file).secret

    async def lacks_it(name: str, address: str, last: list[str] | None) -> bool:
        client = HttpNode(address, secret=secret, timeout_s=_TIMEOUT_S)
        try:
            return feature not in features_of(await client.drives(name))
        except StoreError:
            return feature not in (last or ())
        finally:
            await client.close()

    async def ask_all() -> list[bool]:
        return await asyncio.gather(*(lacks_it(*node) for node in nodes))

    answers = zip(nodes, asyncio.run(ask_all()), strict=True)
    if outdated := [name for (name, *_), is_outdated in answers if is_outdated]:
        raise OperationAborted(
            f"Upgrade {', '.join(outdated)} first: an earlier release {consequence}. A host that is"
            " down counts with its last known release, until you start or remove it."
        )


def _counting_nodes() -> QuerySet[Node]:
    in_use = Drive.objects.exclude(state=Drive.State.REMOVED).values("node_id")
    counting = Node.objects.filter(Q(state=Node.State.UP) | Q(pk__in=in_use))
    return counting.exclude(last_seen=None, features__isnull=True).order_by("name")
