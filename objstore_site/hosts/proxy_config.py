"""`objstore cluster proxy-config`: which hosts a load balancer serves, and where it listens."""

from __future__ import annotations

import re
import socket
import ssl
import sys
from collections.abc import Iterator, Sequence
from contextlib import suppress
from importlib import import_module
from ipaddress import ip_address
from pathlib import Path
from urllib.parse import urlsplit

from django.core.management.base import CommandError
from msgspec.structs import replace

from objstore_core.base.config import Config, Swift, config
from objstore_core.base.outbound.verification import without_strict_mode
from objstore_core.django_helpers.commands import Answer, NounCommand, Options, number
from objstore_site.failover.roster import Profile
from objstore_site.failover.site import Site
from objstore_site.home import membership
from objstore_site.hosts import proxy_files
from objstore_site.hosts.proxy_files import Backend, Balancer
from objstore_site.system import network
from storage_nodes.models import Drive

_RENDERERS = {"nginx": proxy_files.nginx, "haproxy": proxy_files.haproxy}
_ANY_IPV4, _ANY_IPV6 = "0.0.0.0", "::"
# What needs no quoting in either program's syntax.
_PLAIN_PATH = re.compile(r"[\w/.@+=-]+")


def declare(command: NounCommand) -> None:
    """Add the verb to `objstore cluster`."""
    verb = command.verb("proxy-config", _proxy_config, "Print a load balancer's configuration.")
    verb.add_argument("program", choices=list(_RENDERERS), help="The load balancer to configure.")
    verb.add_argument(
        "--listen",
        default=_ANY_IPV4,
        metavar="ADDRESS",
        help="the balancer's address; default: 0.0.0.0. With ::, it takes IPv6 and IPv4",
    )
    for service, port in (("s3", 8000), ("console", 8001), ("swift", 8002)):
        verb.add_argument(
            f"--listen-{service}-port",
            type=number(1, 65535, int),
            default=port,
            metavar="PORT",
            help=f"the balancer's {service} port; default: {port}",
        )
    verb.add_argument(
        "--certificate", metavar="FILE", help="serve HTTPS with this PEM file's chain and key"
    )
    verb.add_argument(
        "--verify-name", metavar="NAME", help="the name in the certificates of HTTPS hosts"
    )
    verb.add_argument(
        "--verify-ca",
        default="/etc/ssl/certs/ca-certificates.crt",
        metavar="FILE",
        help="the authorities for --verify-name; default: %(default)s",
    )


def _proxy_config(options: Options) -> Answer:
    profiles, swift = _profiles(config()), config().swift
    backends = tuple(_backend(profile, swift) for profile in profiles)
    authorities = _path(options["verify_ca"])
    name = options["verify_name"] or _verified_name(backends, authorities)
    balancer = Balancer(
        address=_listen_address(options["listen"]),
        s3_port=options["listen_s3_port"],
        console_port=options["listen_console_port"],
        swift_port=None if swift.port is None else options["listen_swift_port"],
        certificate=_path(options["certificate"]) if options["certificate"] else "",
        verify_name=network.normalize(name) if name else "",
        verify_ca=authorities,
        backends=backends,
    )
    if balancer.s3_port == balancer.console_port:
        raise CommandError("S3 and the console need different ports.")
    if balancer.swift_port in (balancer.s3_port, balancer.console_port):
        raise CommandError("Swift needs a port of its own. Choose one with --listen-swift-port.")
    text = _RENDERERS[options["program"]](balancer)
    warnings = [*_unreachable(profiles), *_advice(balancer, config())]
    sys.stderr.writelines(f"Warning: {warning}\n" for warning in warnings)
    return {"config": text, "warnings": warnings} if options["json"] else text


def _verified_name(backends: Sequence[Backend], authorities: str) -> str:
    """A name of this host's certificate under which every HTTPS host passes now, if any."""
    places = [urlsplit(f"//{one.s3}") for one in backends if one.serves_https]
    with suppress(OSError, ValueError):
        for name in _own_names():
            context = without_strict_mode(ssl.create_default_context(cafile=authorities))
            context.verify_flags &= ~ssl.VERIFY_X509_PARTIAL_CHAIN  # balancers need the root
            with suppress(ssl.SSLCertVerificationError):
                for place in places:
                    with socket.create_connection((place.hostname, place.port or 0), 5) as plain:
                        context.wrap_socket(plain, server_hostname=name).close()
                return name
    return ""


def _own_names() -> list[str]:
    if (file := config().tls.cert_file) is None:
        return []
    x509 = import_module("cryptography.x509")
    return [
        name.replace("*", "host")
        for extension in x509.load_pem_x509_certificate(file.read_bytes()).extensions
        if isinstance(extension.value, x509.SubjectAlternativeName)
        for name in extension.value.get_values_for_type(x509.DNSName)
    ]


def _profiles(settings: Config) -> list[Profile]:
    """A host that has announced no ports is taken to be set up like this one."""
    if site := Site.of(settings):
        hosts = site.stored_roster().with_profile(site.profile).hosts
        profiles = [host.profile for host in hosts]
    elif membership.read(settings.home) is None and not settings.database.url:
        raise CommandError("This host belongs to no cluster. Run this on one that does.")
    else:
        profiles = _from_node_table()
    like_this_host = {
        "s3_host": _ANY_IPV6,
        "s3_port": settings.s3.port,
        "console_host": _ANY_IPV6,
        "console_port": settings.console.port,
        "serves_https": settings.tls.cert_file is not None,
    }
    return [one if one.s3_port else replace(one, **like_this_host) for one in profiles]


def _from_node_table() -> list[Profile]:
    drives = Drive.objects.exclude(state=Drive.State.REMOVED).order_by("-node__name")
    nodes = drives.values_list("node__name", "node__address")
    names = {urlsplit(url).hostname or "": name for name, url in nodes}
    if not names:
        raise CommandError("No host has started yet. Run `objstore run` on each, and try again.")
    return [Profile(name=name, address=address) for address, name in sorted(names.items())]


def _backend(profile: Profile, swift: Swift) -> Backend:
    """Hosts do not announce a Swift port, so each is taken to have this host's."""
    swift_host = _target(profile, _ANY_IPV6 if swift.host else profile.s3_host)
    return Backend(
        name=re.sub(r"[^A-Za-z0-9_.-]", "_", profile.name),
        s3=f"{_target(profile, profile.s3_host)}:{profile.s3_port}",
        console=f"{_target(profile, profile.console_host)}:{profile.console_port}",
        swift="" if swift.port is None else f"{swift_host}:{swift.port}",
        serves_https=profile.serves_https,
    )


def _target(profile: Profile, listening_on: str) -> str:
    uses_address = listening_on in (_ANY_IPV4, _ANY_IPV6) or _is_hidden(profile, listening_on)
    return network.bracketed(network.normalize(profile.address if uses_address else listening_on))


def _is_hidden(profile: Profile, listening_on: str) -> bool:
    """Whether a balancer that reaches the host's address would find nothing listening."""
    if listening_on == _ANY_IPV4:
        return ":" in profile.address
    return _is_loopback(listening_on) and not _is_loopback(profile.address)


def _is_loopback(address: str) -> bool:
    with suppress(ValueError):
        return ip_address(address).is_loopback
    return address == "localhost"


def _unreachable(profiles: Sequence[Profile]) -> Iterator[str]:
    for profile in profiles:
        everywhere = _ANY_IPV6 if ":" in profile.address else _ANY_IPV4
        for service, address in (("s3", profile.s3_host), ("console", profile.console_host)):
            if _is_hidden(profile, address):
                yield (
                    f"{profile.name} ({profile.address}) has {service}.host={address}, which the"
                    f" balancer cannot reach. Restart it with `objstore run --{service}-host"
                    f" {everywhere}`."
                )


def _advice(balancer: Balancer, settings: Config) -> Iterator[str]:
    if not settings.proxy.trusted:
        yield (
            "proxy.trusted is not set, so policies, logs and log-in limits will see the balancer's"
            " address instead of the client's. Run `objstore cluster settings"
            " proxy.trusted=ADDRESS` with the balancer's address, and restart the hosts."
        )
    if any(backend.serves_https for backend in balancer.backends):
        if not balancer.certificate:
            yield "The hosts serve HTTPS, but the balancer will serve HTTP. Add --certificate."
        if not balancer.verify_name:
            yield (
                "The balancer will not verify the hosts' certificates, because they did not all"
                " pass under one name. Add --verify-name, and --verify-ca for your own authority."
            )


def _listen_address(text: str) -> str:
    plain = text.strip().removeprefix("[").removesuffix("]")
    return plain if plain in (_ANY_IPV4, _ANY_IPV6) else network.normalize(text)


def _path(text: str) -> str:
    path = str(Path(text).expanduser().absolute())
    if not _PLAIN_PATH.fullmatch(path):
        raise CommandError(f"{path!r} may contain only letters, digits and the signs / . _ - @ + =")
    return path
