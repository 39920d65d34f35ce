"""Takes the measurements that are too slow for the dispatcher's loop."""

from collections.abc import Iterator
from typing import Any

from objects.maintenance import erasure
from objstore_core.jobs.catalogue import SURVEY
from objstore_core.jobs.step import Step
from objstore_features.activity import capacity, traffic
from storage_nodes.cluster.survey import measure
from workers.runtime.context import Context
from workers.runtime.registry import handles


@handles(SURVEY)
def survey(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """The result is kept as the finished job's cursor."""
    capacity.record()
    traffic.expire()
    found = cursor or measure() | {"erasure_overdue": erasure.count_overdue()}
    yield Step(done=1, total=1, cursor=found)
