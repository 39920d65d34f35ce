"""Server-side TLS with a certificate that is reloaded when its files change."""

from __future__ import annotations

import logging
import ssl
from datetime import datetime
from importlib import import_module
from pathlib import Path
from typing import NoReturn
from weakref import WeakSet

from objstore_core.base.config import Tls
from objstore_core.base.errors import ConfigurationError

log = logging.getLogger("core.tls")

_reloaders: WeakSet[_Reloader] = WeakSet()


def server_context(settings: Tls) -> ssl.SSLContext | None:
    """A context for any server, or None if TLS is off. Unusable files raise `ConfigurationError`.

    Each handshake checks the files, so reloading needs no thread or signal and survives a fork.
    """
    if settings.cert_file is None:
        if settings.key_file is not None:
            raise ConfigurationError("OBJSTORE_TLS_KEY_FILE requires OBJSTORE_TLS_CERT_FILE.")
        return None
    reloader = _Reloader(settings.cert_file, settings.key_file or settings.cert_file)
    # OpenSSL also calls this for clients that send no server name.
    reloader.context.sni_callback = reloader.on_handshake
    _reloaders.add(reloader)
    return reloader.context


def expires_at(cert_file: Path) -> datetime | None:
    """When the server's own certificate, the first in the file, expires. None if unreadable."""
    x509 = import_module("cryptography.x509")  # A store without TLS saves its memory.
    try:
        certificate = x509.load_pem_x509_certificate(cert_file.read_bytes())
    except (OSError, ValueError, x509.InvalidVersion) as error:
        log.warning("Cannot read the expiry date of %s: %s", cert_file, error)
        return None
    expiry: datetime = certificate.not_valid_after_utc
    return expiry


def measure_expiry() -> None:
    """Set the metric for the certificate that this process would give its next client."""
    for reloader in _reloaders:
        reloader.refresh()
    if dates := [one.expires_at for one in _reloaders if one.expires_at]:
        from objstore_core.base.observability import metrics  # noqa: PLC0415

        metrics.certificate_expiry.set(min(dates).timestamp())


class _Reloader:
    """Holds the last valid pair. Each gets a new context, because a failed load damages one."""

    def __init__(self, cert_file: Path, key_file: Path) -> None:
        self._files = cert_file, key_file
        self._loaded = self._reported = self._file_versions()
        self.context = _load(*self._files)
        self.expires_at = expires_at(cert_file)

    def on_handshake(self, connection: ssl.SSLObject | ssl.SSLSocket, *_: object) -> None:
        self.refresh()
        connection.context = self.context

    def refresh(self) -> None:
        versions = self._file_versions()
        if versions != self._loaded:
            try:
                self.context = _load(*self._files)
            except ConfigurationError as error:
                if versions != self._reported:
                    log.error("Keeping the previous TLS certificate. %s", error.message)
            else:
                self._loaded = versions
                self.expires_at = expires_at(self._files[0])
                log.info("TLS certificate reloaded")
            self._reported = versions

    def _file_versions(self) -> list[tuple[int, int, int]] | None:
        try:
            stats = [path.stat() for path in self._files]
        except OSError:
            return None  # Loading reports the reason.
        return [(stat.st_ino, stat.st_size, stat.st_ctime_ns) for stat in stats]


def _load(cert_file: Path, key_file: Path) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.options |= ssl.OP_NO_RENEGOTIATION
    context.set_alpn_protocols(["http/1.1"])
    try:
        context.load_cert_chain(cert_file, key_file, password=_reject_passphrase)
    except ssl.SSLError as error:
        reason = f"expected a PEM certificate and its key ({error.reason or 'invalid PEM'})"
    except (OSError, ValueError) as error:
        reason = str(error)
    else:
        return context
    raise ConfigurationError(f"Cannot load certificate {cert_file} with key {key_file}: {reason}.")


def _reject_passphrase() -> NoReturn:
    # Without a callback, OpenSSL would block on a terminal prompt.
    raise ValueError("keys with a passphrase are not supported")
