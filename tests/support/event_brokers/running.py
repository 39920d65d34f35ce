"""Starting a broker by its kind."""

import tempfile
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from tests.support.event_brokers.kafka_mock import Kafka
from tests.support.event_brokers.mosquitto import Mosquitto
from tests.support.event_brokers.nats_server import Nats
from tests.support.event_brokers.rabbit import Rabbit

BROKERS = {one.kind: one for one in (Kafka, Rabbit, Nats, Mosquitto)}


@contextmanager
def running_broker(kind, *config):
    if not BROKERS[kind].program.exists():
        pytest.skip(f"NOT TESTED: {BROKERS[kind].program.name} is not installed")
    with (
        tempfile.TemporaryDirectory(prefix=f"objstore-{kind}-", ignore_cleanup_errors=True) as home,
        closing(BROKERS[kind](Path(home))) as broker,
    ):
        broker.start(*config)
        yield broker
