"""An SMTP server on loopback."""

import email.policy
from contextlib import contextmanager
from types import SimpleNamespace

from aiosmtpd.controller import Controller

from tests.support.local_store import free_ports


@contextmanager
def mailbox():
    """It has an Apprise `url`, and keeps the `messages`."""

    async def receive(server, session, envelope):
        box.messages.append(email.message_from_bytes(envelope.content, policy=email.policy.default))
        return "250 OK"

    [port] = free_ports(1)
    url = f"mailto://127.0.0.1:{port}?from=store@example.com&to=owner@example.com"
    box = SimpleNamespace(url=url, messages=[], handle_DATA=receive)
    server = Controller(box, "127.0.0.1", port, server_hostname="localhost", ready_timeout=60)
    server.start()
    try:
        yield box
    finally:
        server.stop()
