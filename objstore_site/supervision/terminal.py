"""What the person who typed `make run` sees."""

from __future__ import annotations

import shlex
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from time import monotonic

from objstore_core.base.config import Config
from objstore_site.running import reachable


class Terminal:
    """Short lines with the seconds since the start; nothing else is ever printed."""

    def __init__(self) -> None:
        self._began = monotonic()
        self.last_step = "none"

    def step(self, what: str, how: str) -> None:
        """One thing that came to pass."""
        self.last_step = f"{what} {how}"
        self._line(f"  {self._seconds():>6}  {what:<14} {how}")

    def say(self, text: str) -> None:
        """A line of its own."""
        self._line(text)

    def complain(self, text: str) -> None:
        """Why it does not go on."""
        print(f"objstore: {text}", file=sys.stderr, flush=True)

    def summary(
        self,
        config: Config,
        credentials: Mapping[str, str],
        *,
        servers: str,
        drives: Sequence[Path],
        durability: str,
        is_first_start: bool,
    ) -> None:
        """Where everything is, the key, what the store survives, and what to try.

        Secrets are shown only at the first start, and only on a terminal: other output is a log.
        """
        file = config.home / "credentials.json"
        shows_secrets = is_first_start and sys.stdout.isatty()

        def shown(name: str) -> str:
            return credentials[name] if shows_secrets else f"in {_short(file)}"

        def for_shell(name: str) -> str:
            if shows_secrets or not credentials.get(name):
                return shlex.quote(credentials.get(name) or "...")
            return f"$(jq -r .{name} {shlex.quote(str(file))})"

        endpoint, told = credentials["endpoint"], credentials["admin_password"]
        password = (
            f"password {shown('admin_password')}"
            if told
            else "with the password chosen in the console"
        )
        scheme = "https" if config.tls.cert_file else "http"
        console = (
            config.console.url
            or f"{scheme}://{reachable(config.console.host)}:{config.console.port}"
        )
        if Path(sys.argv[0]).name == "objstore":
            aws, manage = "aws", "objstore"
        else:
            aws, manage = ".venv/bin/aws", ".venv/bin/python manage.py"
        if "OBJSTORE_HOME" in config.explicit:
            manage += f" --home {shlex.quote(str(config.home))}"
        key, secret = credentials["access_key"], credentials["secret_key"]
        no_key = f"unknown; create one with {manage} key create --tenant {config.cluster.tenant}"
        login = f"AWS_ACCESS_KEY_ID={shlex.quote(key or '...')} AWS_SECRET_ACCESS_KEY={for_shell('secret_key')}"
        self._line(
            f"""
objstore is ready after {self._seconds()}.

  S3         {endpoint}{_describe_swift(config, scheme)}{_describe_sftp(config)}
  console    {console}/    user {credentials.get("admin_user") or "admin"}, {password}
  REST API   {console}/api/v1/docs/
  metrics    http://{reachable(config.metrics.host)}:{config.metrics.port}/metrics
  nodes      {_describe_nodes(config, drives)}
  servers    {servers}
  home       {config.home}    logs in {_short(config.home / "logs")}, key in credentials.json

  access key {key or no_key}
  secret key {secret and shown("secret_key")}

{durability}
Back up {_short(config.crypto.master_key_file.parent)} with `objstore keys export FILE`: you need these keys to recover the store.

Try, in another terminal:

  export {login} AWS_DEFAULT_REGION={config.s3.region}
  {aws} --endpoint-url {endpoint} s3 mb s3://photos
  echo hello | {aws} --endpoint-url {endpoint} s3 cp - s3://photos/hello.txt
  {aws} --endpoint-url {endpoint} s3 ls s3://photos
  curl -H "Authorization: Bearer {for_shell("api_token")}" {console}/buckets/photos/objects
  {manage} cluster status

Ctrl-C stops everything; the next start continues with the same data.
"""
        )

    def _line(self, text: str) -> None:
        # A terminal that was closed keeps nobody from stopping what was started.
        with suppress(OSError):
            print(text, flush=True)

    def _seconds(self) -> str:
        return f"{monotonic() - self._began:.1f} s"


def _describe_sftp(config: Config) -> str:
    sftp = config.sftp
    if sftp.port is None:
        return ""
    return f"\n  SFTP       sftp://{reachable(sftp.host or config.s3.host)}:{sftp.port}"


def _describe_swift(config: Config, scheme: str) -> str:
    swift = config.swift
    if swift.port is None:
        return ""
    origin = swift.url or f"{scheme}://{reachable(swift.host or config.s3.host)}:{swift.port}"
    return f"\n  Swift      {origin}/auth/v1.0"


def _describe_nodes(config: Config, drives: Sequence[Path]) -> str:
    cluster, port = config.cluster, config.nodes.port
    if drives:
        return f"one on port {port}, with {', '.join(map(_short, drives))}"
    last_port = port + cluster.nodes - 1
    return f"{cluster.nodes} zones with {cluster.drives} drives each, ports {port}-{last_port}"


def _short(path: Path) -> str:
    """Relative to where we stand, when that is shorter."""
    try:
        return str(path.relative_to(Path.cwd()))
    except ValueError:
        return str(path)
