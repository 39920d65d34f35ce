"""Runs Varnish and nginx on loopback, as they come or with the files from deploy/cdn."""

import glob
import os
import socket
import subprocess
from contextlib import contextmanager

import pytest

from tests.objstore_features.cdn.support import SECRET
from tests.support import balancers
from tests.support.local_store import free_ports, wait_for
from tests.support.repository import REPOSITORY

DEPLOY = REPOSITORY / "deploy" / "cdn"
NJS = "/usr/lib/nginx/modules/ngx_http_js_module.so"
_STOCK_NGINX = """
proxy_cache_path {directory}/objects keys_zone=stock:1m;
server {{
    listen 127.0.0.1:{port};
    location / {{
        proxy_pass http://127.0.0.1:{origin};
        proxy_set_header Host $http_host;
        proxy_cache stock;
        proxy_cache_valid any 10m;
    }}
}}
"""


def _shipped(name, places):
    """The file with the addresses and paths that an operator would change, and nothing else."""
    text = (DEPLOY / name).read_text()
    for usual, ours in places.items():
        assert usual in text
        text = text.replace(usual, str(ours))
    return text


def _varnish(directory, port, origin, is_stock):
    if not (balancers.find("varnishd") and glob.glob("/usr/lib/*/varnish/vmods/*_digest.so")):
        pytest.skip("This needs Debian's varnish and varnish-vmod-digest.")
    source = ["-b", f"127.0.0.1:{origin}"]
    if not is_stock:
        places = {"9000": origin, "/etc/varnish/objstore.secret": directory / "secret"}
        (directory / "main.vcl").write_text(_shipped("objstore.vcl", places))
        source = ["-f", directory / "main.vcl"]
    options = ["-F", "-j", "none", "-T", "none", "-n", directory / "work", "-s", "malloc,16m"]
    options += ["-p", "thread_pool_min=10", "-p", "vsl_space=1m", "-a", f"127.0.0.1:{port}"]
    with (directory / "varnish.log").open("ab") as log:
        command = [balancers.find("varnishd"), *options, *source]
        return subprocess.Popen(command, stdout=log, stderr=log)


def _nginx(directory, port, origin, is_stock):
    if not (balancers.find("nginx") and os.path.exists(NJS)):
        pytest.skip("This needs Debian's nginx and libnginx-mod-http-js.")
    site = _STOCK_NGINX.format(directory=directory, port=port, origin=origin)
    if not is_stock:
        (directory / "purged").mkdir()
        places = {
            "listen 8080": f"listen 127.0.0.1:{port}",
            "127.0.0.1:9000": f"127.0.0.1:{origin}",
            "/etc/nginx/objstore.js": DEPLOY / "objstore.js",
            "/etc/nginx/objstore.secret": directory / "secret",
            "/var/cache/objstore": directory,
            "/var/log/nginx": directory,
        }
        site = _shipped("objstore.conf", places)
    user = "user root;" if os.geteuid() == 0 else ""
    text = f"load_module {NJS}; {user} events {{}}\nhttp {{ access_log off;\n{site} }}"
    return balancers.start("nginx", text, directory)


@contextmanager
def running(kind, directory, origin, *, is_stock=False):
    """Yields the port. `origin` is the store's."""
    (port,) = free_ports(1)
    (directory / "secret").write_text(SECRET + "\n")
    process = {"varnish": _varnish, "nginx": _nginx}[kind](directory, port, origin, is_stock)

    def listens():
        assert process.poll() is None, (directory / f"{kind}.log").read_text()
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    try:
        wait_for(listens, f"{kind} to listen")
        yield port
    finally:
        process.terminate()
        process.wait(60)
