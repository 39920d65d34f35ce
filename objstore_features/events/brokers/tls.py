"""TLS contexts from the certificates that are stored with a target."""

from __future__ import annotations

import ssl

from objstore_core.base.errors import InvalidArgument
from objstore_core.base.io import linux
from objstore_core.base.outbound import policy
from objstore_features.events.brokers.options import BrokerOptions


def check(options: BrokerOptions) -> None:
    """Raise `InvalidArgument` unless the certificates and the key can be loaded."""
    _with_certificates(options)


def client_context(options: BrokerOptions) -> ssl.SSLContext:
    """Without `ca_cert`, it trusts the system's authorities and those of `outbound.ca_file`."""
    context = _with_certificates(options)
    if options.tls_skip_verify:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    elif not options.ca_cert:
        policy.add_authorities(context)
    return context


def _with_certificates(options: BrokerOptions) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    for name in ("ca_cert", "client_cert"):
        if "PRIVATE KEY-----" in getattr(options, name):
            message = f"The option {name} is not kept secret, so it must hold no private key."
            raise InvalidArgument(message, field=name)
    if options.ca_cert:
        try:
            # Bundles have comments in any alphabet, but `cadata` must be ASCII.
            context.load_verify_locations(
                cadata=options.ca_cert.encode("ascii", "replace").decode()
            )
        except ssl.SSLError, ValueError:
            message = "The option ca_cert must hold certificates in PEM format."
            raise InvalidArgument(message, field="ca_cert") from None
    if options.client_cert or options.client_key:
        _load_client_certificate(context, options)
    return context


def _load_client_certificate(context: ssl.SSLContext, options: BrokerOptions) -> None:
    problem = InvalidArgument(
        "The options client_cert and client_key must hold a certificate and its unencrypted key,"
        " in PEM format.",
        field="client_key" if options.client_cert else "client_cert",
    )
    if not (options.client_cert and options.client_key):
        raise problem
    # `ssl` reads keys only from files, and this one must not reach a disk.
    with open(linux.memory_file("client-key"), "wb", buffering=0) as file:
        file.write(f"{options.client_cert}\n{options.client_key}\n".encode())
        try:
            context.load_cert_chain(f"/proc/self/fd/{file.fileno()}", password="")
        except ssl.SSLError:
            raise problem from None
