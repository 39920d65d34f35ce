"""Debian's RabbitMQ."""

import json
from contextlib import ExitStack, contextmanager

import amqp
import psutil

from tests.support import rabbitmq
from tests.support.event_brokers.base import LOGIN, PASSWORD, USER, Broker
from tests.support.local_store import wait_for


class Rabbit(Broker):
    kind, program = "amqp", rabbitmq.SERVER

    def start(self, config=""):
        self.tls_url = f"amqps://localhost:{self.tls_port}"
        config += f"""
max_message_size = 8000
default_user = {USER}
default_pass = {PASSWORD}
auth_mechanisms.1 = PLAIN
auth_mechanisms.2 = EXTERNAL
ssl_cert_login_from = common_name
listeners.ssl.1 = 127.0.0.1:{self.tls_port}
ssl_options.cacertfile = {self.home}/ca_cert
ssl_options.certfile = {self.home}/client_cert
ssl_options.keyfile = {self.home}/client_key
ssl_options.verify = verify_peer
ssl_options.fail_if_no_peer_cert = true
"""
        self._running, ports = ExitStack(), (self.port, *self.other_ports)
        self._running.enter_context(
            rabbitmq.rabbitmq(self.home, ports, config, "rabbitmq_auth_mechanism_ssl")
        )
        wait_for(lambda: rabbitmq.is_listening(self.tls_port), "RabbitMQ's TLS port")
        self.process = psutil.Process(int(next(self.home.glob("data/*.pid")).read_text()))

    def kill(self):
        self._running.close()
        wait_for(lambda: not rabbitmq.is_listening(self.port), "RabbitMQ to end")

    @contextmanager
    def channel(self):
        with amqp.Connection(f"127.0.0.1:{self.port}", USER, PASSWORD, "PLAIN") as connection:
            yield connection.channel()

    def target(self, name, limit=None):
        arguments = limit and {"x-max-length": limit, "x-overflow": "reject-publish"}
        with self.channel() as channel:
            channel.queue_declare(name, durable=True, auto_delete=False, arguments=arguments)
        return {"url": f"amqp://127.0.0.1:{self.port}", "routing_key": name, **LOGIN}

    def received(self, name):
        with self.channel() as channel:
            while message := channel.basic_get(name, no_ack=True):
                self.messages[name].append(json.loads(message.body))
        return self.messages[name]
