"""One site's member of the lease service. It needs no database, so a witness runs it too."""

from __future__ import annotations

import signal
import subprocess
from dataclasses import dataclass
from pathlib import Path

from objstore_core.base.io import strict_paths
from objstore_core.base.io.files import replace_durably
from objstore_core.base.lease_service import LeaseService
from objstore_site.embedded import programs
from objstore_site.failover import members
from objstore_site.failover.program import Program
from objstore_site.system.network import bracketed, listening_ip
from storage_nodes.node import tls

# Sites may be on different continents. etcd wants an election to wait for ten round trips.
_TIMING = {"heartbeat-interval": 250, "election-timeout": 2500}
# Each of etcd's WAL files takes 64 MB.
_SMALL = {"max-wals": 2, "max-snapshots": 2}


def certificate_pem(service: LeaseService, host: str) -> str:
    """A new private key and its certificate, for use as a server and as a client."""
    return tls.server_pem(bytes.fromhex(service.secret), host, "O=objstore leases")


def authority_pem(service: LeaseService) -> str:
    return tls.authority_pem(bytes.fromhex(service.secret))


@dataclass(frozen=True)
class Member:
    """`directory` exists, and holds its data. It listens on `port` and the next one."""

    service: LeaseService
    site: str
    directory: Path
    host: str
    port: int

    def command(self) -> list[str]:
        """Writes its certificates, and may fetch etcd. Raises RuntimeError if there is none."""
        service, recorded = self.service, self.directory / "etcd-version"
        minor = (
            programs.parse_version(recorded.read_text())[:2]
            if strict_paths.exists(recorded)
            else None
        )
        program = programs.etcd(minor)
        replace_durably(recorded, programs.version_text(program) + "\n")
        pem, authority = self.directory / "member.pem", self.directory / "authority.pem"
        replace_durably(
            pem, certificate_pem(service, service.members[self.site].rpartition(":")[0])
        )
        replace_durably(authority, authority_pem(service))
        ip = bracketed(listening_ip(self.host.strip("[]") or "0.0.0.0"))
        options = {
            "name": self.site,
            "data-dir": self.directory / "data",
            "listen-peer-urls": f"https://{ip}:{self.port}",
            "initial-advertise-peer-urls": f"https://{service.members[self.site]}",
            "listen-client-urls": f"https://{ip}:{self.port + 1}",
            "advertise-client-urls": f"https://{service.client_address(self.site)}",
            "initial-cluster": ",".join(f"{n}=https://{at}" for n, at in service.members.items()),
            "initial-cluster-token": service.id,
            "log-level": "error",  # etcd 3.4 warns of every request with a client certificate
        }
        return members.etcd_with(program, options | _TIMING | _SMALL, pem, authority)

    def start(self, command: list[str], home: Path, log: Path) -> subprocess.Popen[bytes]:
        """It dies with the calling thread."""
        log.parent.mkdir(parents=True, exist_ok=True)
        return Program(home=home, at_parents_death=signal.SIGKILL).start(command, log)
