"""The SFTP server in this process."""

import asyncio
import socket
from contextlib import contextmanager
from dataclasses import replace
from unittest.mock import patch

from objstore_api.sftp import server
from objstore_api.sftp.reporting import Reporter
from objstore_core.base.io import bridge
from tests.support.ssh_keys import new_key


@contextmanager
def running_sftp(store, **settings):
    """The server, which also has its `port`."""

    async def start():
        chosen = replace(store.config.sftp, **settings)
        running = server.Server(store, chosen, [new_key().private], Reporter())
        acceptor = await running.listen(socket.create_server(("127.0.0.1", 0)))
        running.port = acceptor.get_port()
        return running, acceptor, asyncio.create_task(running.watch())

    async def stop():
        acceptor.close()
        watching.cancel()
        await running.stop()

    with patch.object(server, "CHECK_EVERY_S", 0.3):
        running, acceptor, watching = bridge.run(start())
        try:
            yield running
        finally:
            bridge.run(stop())
