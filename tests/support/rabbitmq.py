"""Debian's RabbitMQ on loopback, with its own epmd, ports and directories."""

import os
import signal
import socket
import subprocess
from contextlib import ExitStack, contextmanager
from pathlib import Path

from tests.support.local_store import free_ports, wait_for

# Not the wrapper in /usr/sbin, which switches to the system's user and directories.
SERVER = Path("/usr/lib/rabbitmq/bin/rabbitmq-server")


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextmanager
def _running(command, environment, log):
    process = subprocess.Popen(
        command, env=environment, stdout=log, stderr=log, cwd="/", start_new_session=True
    )
    try:
        yield process
    finally:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()


@contextmanager
def rabbitmq(home, ports=None, config="", plugins=""):
    """Gives the broker's URL. With the same three ports, it starts again on its data."""
    amqp, distribution, epmd = ports or free_ports(3)
    (home / "plugins").write_text(f"[{plugins}].\n")
    (home / "rabbitmq.conf").write_text(
        f"listeners.tcp.1 = 127.0.0.1:{amqp}\ndistribution.listener.interface = 127.0.0.1\n{config}"
    )
    environment = {
        "PATH": "/usr/bin:/bin",
        "HOME": str(home),
        "LANG": "C.UTF-8",
        "ERL_EPMD_ADDRESS": "127.0.0.1",
        "ERL_EPMD_PORT": str(epmd),
        "ERL_AFLAGS": "-kernel inet_dist_use_interface {127,0,0,1} +S 1:1 +sbwt none",
        "RABBITMQ_NODENAME": f"test{amqp}@localhost",
        "RABBITMQ_DIST_PORT": str(distribution),
        "RABBITMQ_CONF_ENV_FILE": str(home / "absent"),
        "RABBITMQ_CONFIG_FILE": str(home / "rabbitmq.conf"),
        "RABBITMQ_ADVANCED_CONFIG_FILE": str(home / "absent.config"),
        "RABBITMQ_ENABLED_PLUGINS_FILE": str(home / "plugins"),
        "RABBITMQ_MNESIA_BASE": str(home / "data"),
        "RABBITMQ_LOG_BASE": str(home / "logs"),
    }
    output = home / "output"
    with output.open("w") as log, ExitStack() as started:
        for command, port in ((["epmd"], epmd), ([SERVER], amqp)):
            started.enter_context(_running(command, environment, log))
            wait_for(lambda port=port: is_listening(port), str(command), tail=output.read_text)
        yield f"amqp://guest:guest@127.0.0.1:{amqp}//"
