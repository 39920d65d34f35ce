"""Debian's nats-server, with JetStream."""

import asyncio
import json
from pathlib import Path

import nats

from tests.support.event_brokers.base import LOGIN, PASSWORD, USER, Broker

_USERS = f"""authorization {{ users: [
    {{user: {USER}, password: "{PASSWORD}", permissions: {{publish: {{deny: denied}}}}}}
] }}"""


class Nats(Broker):
    kind, program = "nats", Path("/usr/sbin/nats-server")

    def start(self, authorization=_USERS):
        self.url, self.tls_url = f"nats://127.0.0.1:{self.port}", f"tls://localhost:{self.port}"
        self.spawn(f"""
listen: "127.0.0.1:{self.port}"
max_payload: 8000
jetstream {{ store_dir: "{self.home}" }}
allow_non_tls: true
tls {{
    ca_file: "{self.home}/ca_cert"
    cert_file: "{self.home}/client_cert"
    key_file: "{self.home}/client_key"
    verify: true
    timeout: 60
}}
{authorization}
""")

    def target(self, name, limit=None):
        self._call(
            lambda js: js.add_stream(name=name, subjects=[name], max_msgs=limit, discard="new")
        )
        return {"url": self.url, "subject": name, "jetstream": True, **LOGIN}

    def received(self, name):
        async def take(js):
            last = (await js.stream_info(name)).state.last_seq
            for sequence in range(len(self.messages[name]) + 1, last + 1):
                self.messages[name].append(json.loads((await js.get_msg(name, sequence)).data))
            if last:
                await js.purge_stream(name, seq=last + 1)

        self._call(take)
        return self.messages[name]

    def _call(self, work):
        async def connected():
            async with await nats.connect(self.url, user=USER, password=PASSWORD) as client:
                await work(client.jetstream(timeout=60))

        with asyncio.Runner(loop_factory=asyncio.SelectorEventLoop) as runner:
            runner.run(connected())
