"""`python -m storage_nodes.node --node NAME --drives DIR...`: one storage-node daemon."""

import argparse
import logging
import os
import sys
from pathlib import Path

import uvloop

from objstore_core.base.config import Config, config
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.io import descriptors, malloc
from objstore_core.base.observability import logs
from storage_nodes.node.daemon import NodeOptions, run


def main(arguments: list[str]) -> int:
    """Run the daemon; 1 with one sentence on standard error when it cannot start."""
    try:
        settings = config()
        options = _options(arguments, settings)
        descriptors.allow_many()
        malloc.keep_freed_buffers()
        logs.set_up(f"node {options.name}", settings.logs.level)
        uvloop.run(run(options, settings))
    except ConfigurationError as problem:
        print(problem.message, file=sys.stderr)
        return 1
    return 0


def _options(arguments: list[str], settings: Config) -> NodeOptions:
    parser = argparse.ArgumentParser(prog="python -m storage_nodes.node", description=__doc__)
    nodes = settings.nodes
    add = parser.add_argument
    add("--node", required=True, metavar="NAME", help="name of this node")
    add("--drives", required=True, nargs="+", type=Path, metavar="DIR", help="formatted drives")
    add("--host", default=nodes.host, help="address to listen on")
    add("--port", default=nodes.port, type=int, help="port to listen on; 0 picks a free port")
    add("--socket", type=Path, metavar="PATH", help="Unix socket for clients of this host")
    add("--key-file", default=nodes.key_file, type=Path, metavar="PATH", help="node key file")
    add(
        "--state", type=Path, metavar="DIR", help="directory for the node's record of fenced drives"
    )
    add("--ready-file", type=Path, metavar="PATH", help="file to write when the node is ready")
    given = parser.parse_args(arguments)
    return NodeOptions(
        name=given.node,
        host=given.host,
        port=given.port,
        socket=(given.socket or nodes.socket_dir / f"{given.node}.sock").absolute(),
        key_file=given.key_file,
        state=(given.state or settings.home / "nodes" / given.node).absolute(),
        ready_file=given.ready_file,
        drives=[path.absolute() for path in given.drives],
    )


if __name__ == "__main__":
    status = main(sys.argv[1:])
    logging.shutdown()
    sys.stderr.flush()
    # At once: the interpreter would wait for threads that wait for a drive that hangs.
    os._exit(status)
