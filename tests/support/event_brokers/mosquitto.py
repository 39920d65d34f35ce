"""Debian's Mosquitto, with a subscriber whose session outlives a restart."""

import json
import signal
import subprocess
import threading
from pathlib import Path

from paho.mqtt.client import CallbackAPIVersion, Client

from tests.support.event_brokers.base import LOGIN, PASSWORD, USER, Broker
from tests.support.local_store import wait_for


class Mosquitto(Broker):
    kind, program = "mqtt", Path("/usr/sbin/mosquitto")
    _subscriber = None

    def start(self):
        home = self.home
        self.tls_url = f"mqtts://localhost:{self.tls_port}"
        self.websocket_url = f"ws://127.0.0.1:{self.other_ports[0]}/mqtt"
        subprocess.run(["mosquitto_passwd", "-c", "-b", home / "users", USER, PASSWORD], check=True)
        (home / "acl").write_text(f"user {USER}\ntopic readwrite events/#\ntopic write unheard\n")
        self.spawn(f"""
user root
password_file {home}/users
acl_file {home}/acl
persistence true
persistence_location {home}/
queue_qos0_messages true
max_queued_messages 1000000
max_packet_size 8000
message_size_limit 6000
set_tcp_nodelay true
listener {self.other_ports[0]} 127.0.0.1
protocol websockets
socket_domain ipv4
listener {self.tls_port} 127.0.0.1
cafile {home}/ca_cert
certfile {home}/client_cert
keyfile {home}/client_key
require_certificate true
listener {self.port} 127.0.0.1
""")
        if self._subscriber is None:
            self._subscribe()

    def close(self):
        if self._subscriber:
            self._subscriber.disconnect()
            self._subscriber.loop_stop()
        self.kill()

    def target(self, name):
        return {"url": f"mqtt://127.0.0.1:{self.port}", "topic": f"events/{name}", **LOGIN}

    def received(self, name):
        return [json.loads(body) for body in self.messages[f"events/{name}"]]

    def _subscribe(self):
        """At QoS 0 Mosquitto forwards a message before acknowledging it, so a kill loses none."""
        is_subscribed = threading.Event()
        client = self._subscriber = Client(CallbackAPIVersion.VERSION2, "test", clean_session=False)
        client.username_pw_set(USER, PASSWORD)
        client.reconnect_delay_set(0.1, 0.1)
        client.on_subscribe = lambda *_: is_subscribed.set()
        client.on_message = lambda _, __, one: self.messages[one.topic].append(one.payload)
        client.connect("127.0.0.1", self.port)
        client.subscribe("events/#")
        client.loop_start()
        wait_for(is_subscribed.is_set, "the subscription")
        self.process.send_signal(signal.SIGUSR1)
        wait_for((self.home / "mosquitto.db").exists, "the session to be saved")
