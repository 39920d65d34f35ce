"""What the person who typed `make run` sees."""

from __future__ import annotations

import shlex
import shutil
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from time import monotonic

from objstore_core.base import pasteable
from objstore_core.base.config import Config
from objstore_core.base.io import strict_paths
from objstore_site.running import reachable
from objstore_site.system.installation import REPOSITORY


class Terminal:
    """Short lines with the seconds since the start; nothing else is ever printed."""

    def __init__(self) -> None:
        self._began = monotonic()
        self.last_step = "none"

    def step(self, what: str, how: str) -> None:
        """One thing that came to pass."""
        self.last_step = f"{what} {how}"
        self._line(f"  {self._seconds():>6}  {what:<14} {how}")

    def note(self, what: str, how: str) -> None:
        """A step that every start takes. It is printed only after another step was."""
        if self.last_step != "none":
            self.step(what, how)

    def say(self, text: str) -> None:
        """A line of its own."""
        self._line(text)

    def complain(self, text: str) -> None:
        """Why it does not go on."""
        print(f"objstore: {pasteable.text(text)}", file=sys.stderr, flush=True)

    def summary(
        self,
        config: Config,
        credentials: Mapping[str, str],
        *,
        servers: str = "",
        drives: Sequence[Path] = (),
        durability: str,
        is_first_start: bool,
    ) -> None:
        """Where everything is, the key, what the store survives, and what to try.

        Secrets are shown only at the first start, and only on a terminal: other output is a log.
        `servers` and `drives` are not shown.
        """
        file = config.home / "credentials.json"
        shows_secrets = is_first_start and sys.stdout.isatty()

        scheme = "https" if config.tls.cert_file else "http"
        console = (
            config.console.url
            or f"{scheme}://{reachable(config.console.host)}:{config.console.port}"
        )
        password = credentials["admin_password"] if shows_secrets else f"in {file}"
        if not credentials["admin_password"]:
            password = "as chosen there"
        self._line(
            f"""
objstore is ready after {self._seconds()}. Ctrl-C stops it.
  S3         {credentials["endpoint"]}{_describe_swift(config, scheme)}{_describe_sftp(config)}
  console    {console}/    user {credentials.get("admin_user") or "admin"}, password {password}
{durability}
Back up the keys, which you need to recover the store: `objstore keys export FILE`
Try, in another terminal:"""
        )
        for line in _examples(config, credentials, shows_secrets=shows_secrets):
            self._line(f"  {line}")

    def _line(self, text: str) -> None:
        # A terminal that was closed keeps nobody from stopping what was started.
        with suppress(OSError):
            print(pasteable.text(text), flush=True)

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


def _examples(config: Config, credentials: Mapping[str, str], *, shows_secrets: bool) -> list[str]:
    program = _program("objstore", shlex.join([sys.executable, str(REPOSITORY / "manage.py")]))
    home = f"--home {shlex.quote(str(config.home))}"
    key, secret = credentials["access_key"], shlex.quote(credentials["secret_key"])
    if not (key and credentials["secret_key"]):
        return [f"{program} key create --tenant {shlex.quote(config.cluster.tenant)} {home}"]
    if not shows_secrets:
        file = shlex.quote(str(config.home / "credentials.json"))
        script = """'import json;print(json.load(open(0))["secret_key"])'"""
        reader = "jq -r .secret_key" if shutil.which("jq") else f"python3 -c {script} <"
        secret = f'"$({reader} {file})"'
    return [
        f"export AWS_ACCESS_KEY_ID={shlex.quote(key)} AWS_SECRET_ACCESS_KEY={secret} AWS_DEFAULT_REGION={config.s3.region}",
        f"{_program('aws', 'aws')} --endpoint-url {credentials['endpoint']} s3 mb s3://photos",
        f"{program} status {home}",
    ]


def _program(name: str, otherwise: str) -> str:
    """Another terminal may not have activated this environment."""
    own = Path(sys.executable).with_name(name)
    if (found := shutil.which(name)) and Path(found) != own:
        return name
    return shlex.quote(str(own)) if strict_paths.exists(own) else otherwise
