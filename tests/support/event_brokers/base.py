"""What the brokers share: a directory, ports, certificates and a process."""

import signal
import subprocess
from collections import defaultdict
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta

import psutil
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from tests.support.local_store import free_ports, wait_for
from tests.support.rabbitmq import is_listening

# The certificate has the same name, so it can log in as this user.
USER, PASSWORD = "localhost", "hunter2/@x"
LOGIN = {"username": USER, "password": PASSWORD}


def make_certificates():
    """An authority, and its certificate for localhost, which serves both sides."""
    authority, key = (ec.generate_private_key(ec.SECP256R1()) for _ in range(2))
    now, day, name = datetime.now(UTC), timedelta(days=1), x509.Name.from_rfc4514_string

    def issue(subject, owner, extension):
        serial = x509.random_serial_number()
        builder = x509.CertificateBuilder(
            name("CN=test"), name(subject), owner.public_key(), serial, now - day, now + day
        )
        signed = builder.add_extension(extension, critical=False).sign(authority, hashes.SHA256())
        return signed.public_bytes(Encoding.PEM).decode()

    names = x509.SubjectAlternativeName([x509.DNSName("localhost")])
    return {
        "ca_cert": issue("CN=test", authority, x509.BasicConstraints(True, None)),
        "client_cert": issue("CN=localhost", key, names),
        "client_key": key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode(),
    }


class Broker:
    process = None

    def __init__(self, home):
        self.home, self.certificates = home, make_certificates()
        self.port, self.tls_port, *self.other_ports = free_ports(4)
        self.messages = defaultdict(list)
        for name, text in self.certificates.items():
            (home / name).write_text(text)

    def spawn(self, config):
        (self.home / "config").write_text(config)
        output = self.home / "output"
        with output.open("a") as log:
            command = [self.program, "-c", self.home / "config"]
            self.process = subprocess.Popen(command, stdout=log, stderr=log)
        wait_for(lambda: self.process.poll() is not None or is_listening(self.port), self.kind)
        assert self.process.poll() is None, output.read_text()

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def close(self):
        self.kill()

    @contextmanager
    def frozen(self):
        self.process.send_signal(signal.SIGSTOP)
        try:
            wait_for(lambda: psutil.Process(self.process.pid).status() == "stopped", "a stop")
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)
