"""Where this home's gateway and console listen, for commands that were not given their flags."""

from __future__ import annotations

import json
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path

from core.config import Config
from core.io.files import replace_durably
from objstore_site.running import reachable


@dataclass(frozen=True)
class Listener:
    """`cert_file` is empty without TLS."""

    host: str
    port: int
    cert_file: str

    @property
    def url(self) -> str:
        """The URL for clients on this host."""
        return f"{'https' if self.cert_file else 'http'}://{reachable(self.host)}:{self.port}"


def record(config: Config, role: str) -> None:
    """Note the address of a starting gateway or console, if the home is writable."""
    if role not in ("gateway", "console"):
        return
    settings = config.s3 if role == "gateway" else config.console
    listener = Listener(
        settings.host or "127.0.0.1", settings.port, str(config.tls.cert_file or "")
    )
    with suppress(OSError):
        _file(config, role).parent.mkdir(parents=True, exist_ok=True)
        replace_durably(_file(config, role), json.dumps(asdict(listener)))


def read(config: Config, role: str) -> Listener | None:
    """What the role noted at its last start. Releases before 0.3.0 noted nothing."""
    try:
        return Listener(**json.loads(_file(config, role).read_bytes()))
    except FileNotFoundError:
        return None


def _file(config: Config, role: str) -> Path:
    return config.home / "run" / f"{role}-address.json"
