"""librdkafka's mock cluster, in this process. It has no SASL, and gets TLS from a relay."""

import ctypes
import json
import ssl
from contextlib import closing, contextmanager
from pathlib import Path

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition, cimpl

from tests.support.event_brokers.base import Broker
from tests.support.event_brokers.relays import relay, serving

# Each keeps its last 5 MB.
PARTITIONS = 8
_BROKER, _PRODUCE = 1, 0


class Kafka(Broker):
    kind, program = "kafka", Path(cimpl.__file__)

    def __init__(self, home):
        super().__init__(home)
        library = self._library = ctypes.CDLL(cimpl.__file__)
        library.rd_kafka_new.restype = library.rd_kafka_mock_cluster_new.restype = ctypes.c_void_p
        library.rd_kafka_mock_cluster_bootstraps.restype = ctypes.c_char_p
        error = ctypes.create_string_buffer(512)
        self._handle = ctypes.c_void_p(library.rd_kafka_new(0, None, error, ctypes.c_size_t(512)))
        self._cluster = ctypes.c_void_p(library.rd_kafka_mock_cluster_new(self._handle, 1))
        self.port = int(self._mock("cluster_bootstraps").split(b":")[1])
        self.tls_url = f"kafkas://localhost:{self.tls_port}"

    def start(self):
        self._mock("broker_set_up", _BROKER)

    def kill(self):
        """Drop all connections and refuse new ones. The log is kept."""
        self._mock("broker_set_down", _BROKER)

    def close(self):
        self._mock("cluster_destroy")
        self._library.rd_kafka_destroy(self._handle)

    @contextmanager
    def frozen(self):
        self._mock("broker_set_rtt", _BROKER, 600_000)
        try:
            yield
        finally:
            self._mock("broker_set_rtt", _BROKER, 0)

    def fail_next(self, *codes):
        errors = (ctypes.c_int * len(codes))(*codes)
        self._mock("push_request_errors_array", _PRODUCE, ctypes.c_size_t(len(codes)), errors)

    def target(self, name):
        self._mock("topic_create", name.encode(), PARTITIONS, 1)
        return {"url": f"kafka://127.0.0.1:{self.port}", "topic": name}

    def received(self, name):
        return [json.loads(record.value()) for record in self.records(name)]

    def records(self, name):
        settings = {"group.id": "test", "enable.partition.eof": True, "enable.auto.commit": False}
        settings |= {"bootstrap.servers": f"127.0.0.1:{self.port}", "fetch.wait.max.ms": 10}
        found, ended = [], set()
        with closing(Consumer(settings)) as consumer:
            consumer.assign([TopicPartition(name, n, OFFSET_BEGINNING) for n in range(PARTITIONS)])
            while len(ended) < PARTITIONS:
                record = consumer.poll(60)
                if record.error() is None:
                    found.append(record)
                else:
                    assert record.error().code() == KafkaError._PARTITION_EOF
                    ended.add(record.partition())
        return found

    @contextmanager
    def behind_tls(self):
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=self.home / "ca_cert")
        context.load_cert_chain(self.home / "client_cert", self.home / "client_key")
        context.verify_mode = ssl.CERT_REQUIRED
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT

        def decrypt(client):
            with context.wrap_socket(client, server_side=True) as secured:
                relay(secured, self.port)

        self._mock("broker_set_host_port", _BROKER, b"localhost", self.tls_port)
        try:
            with serving(decrypt, self.tls_port):
                yield
        finally:
            self._mock("broker_set_host_port", _BROKER, b"127.0.0.1", self.port)

    def _mock(self, function, *arguments):
        return getattr(self._library, f"rd_kafka_mock_{function}")(self._cluster, *arguments)
