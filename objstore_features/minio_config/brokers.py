"""The targets that MinIO's MINIO_NOTIFY_KAFKA_*, _AMQP_*, _NATS_* and _MQTT_* describe."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any
from urllib.parse import parse_qsl

from objstore_core.base.complaint import Complaint

_ENABLE = re.compile(r"MINIO_NOTIFY_(KAFKA|AMQP|NATS|MQTT)_ENABLE(?:_(.+))?")
_ON = ("on", "true", "yes", "1", "t", "enabled")
_OFF = ("off", "false", "no", "0", "f", "disabled", "")
_SASL_MECHANISMS = {"sha256": "scram-sha-256", "sha512": "scram-sha-512"}
_MQTT_SCHEMES = {"tcp": "mqtt", "ssl": "mqtts", "tls": "mqtts", "tcps": "mqtts"}
_AMQP_URL_FILES = {"cacertfile": "ca_cert", "certfile": "client_cert", "keyfile": "client_key"}


class Broker:
    """One target's variables, and the options that they translate to."""

    def __init__(self, kind: str, name: str | None, variables: Mapping[str, str]) -> None:
        self.kind, self.name = kind, name or "_"
        self.options: dict[str, Any] = {}
        # For each option that is a file's content: the variable that names the file, and its path.
        self.files: dict[str, tuple[str, str]] = {}
        self.used: set[str] = set()
        self._suffix, self._variables = f"_{name}" if name else "", variables

    def variable(self, key: str) -> str:
        return f"MINIO_NOTIFY_{self.kind.upper()}_{key}{self._suffix}"

    def text(self, key: str) -> str:
        self.used.add(self.variable(key))
        return self._variables.get(self.variable(key), "").strip()

    def required(self, key: str) -> str:
        if not (value := self.text(key)):
            raise Complaint(f"{self.variable(key)} is required.")
        return value

    def is_on(self, key: str) -> bool:
        if (value := self.text(key).lower()) not in (*_ON, *_OFF):
            raise Complaint(f"{self.variable(key)} must be on or off.")
        return value in _ON

    def add_files(self, **keys: str) -> None:
        for option, key in keys.items():
            if path := self.text(key):
                self.files[option] = (self.variable(key), path)


def enabled(variables: Mapping[str, str]) -> list[Broker]:
    """As in MinIO, a target counts only if its ENABLE variable is on."""
    found = []
    for variable, value in sorted(variables.items()):
        if (match := _ENABLE.fullmatch(variable)) and value.strip().lower() in _ON:
            broker = Broker(match[1].lower(), match[2], variables)
            broker.used.add(variable)
            _TRANSLATORS[broker.kind](broker)
            found.append(broker)
    return found


def used(variables: Mapping[str, str]) -> set[str]:
    """The variables that have an effect."""
    return {variable for broker in enabled(variables) for variable in broker.used}


def path_variables(variables: Mapping[str, str]) -> list[str]:
    """The variables whose value is the path of a file."""
    files = [file for broker in enabled(variables) for file in broker.files.values()]
    return [variable for variable, path in files if variables[variable] == path]


def _kafka(broker: Broker) -> None:
    scheme = "kafkas" if broker.is_on("TLS") else "kafka"
    codec = broker.text("PRODUCER_COMPRESSION_CODEC").lower()
    broker.options.update(
        url=f"{scheme}://{broker.required('BROKERS').replace(' ', '')}",
        topic=broker.required("TOPIC"),
        compression="" if codec == "none" else codec,
    )
    if broker.is_on("TLS"):
        broker.options["tls_skip_verify"] = broker.is_on("TLS_SKIP_VERIFY")
        broker.add_files(client_cert="CLIENT_TLS_CERT", client_key="CLIENT_TLS_KEY")
    if broker.is_on("SASL"):
        mechanism = broker.text("SASL_MECHANISM").lower()
        broker.options.update(
            username=broker.required("SASL_USERNAME"),
            password=broker.required("SASL_PASSWORD"),
            sasl_mechanism=_SASL_MECHANISMS.get(mechanism, mechanism),
        )


def _amqp(broker: Broker) -> None:
    url, _, query = broker.required("URL").partition("?")
    for name, path in parse_qsl(query):
        if name in _AMQP_URL_FILES and url.startswith("amqps:"):
            broker.files[_AMQP_URL_FILES[name]] = (broker.variable("URL"), path)
    broker.options.update(
        url=url, exchange=broker.text("EXCHANGE"), routing_key=broker.text("ROUTING_KEY")
    )
    if broker.text("EXCHANGE") and broker.text("EXCHANGE_TYPE"):
        broker.options.update(
            exchange_type=broker.text("EXCHANGE_TYPE"),
            exchange_transient=not broker.is_on("DURABLE"),
            exchange_auto_delete=broker.is_on("AUTO_DELETED"),
        )


def _nats(broker: Broker) -> None:
    if broker.is_on("STREAMING"):
        raise Complaint(
            f"{broker.variable('STREAMING')} is not supported, because NATS Streaming is"
            f" discontinued. Use {broker.variable('JETSTREAM')}."
        )
    broker.add_files(ca_cert="CERT_AUTHORITY", client_cert="CLIENT_CERT", client_key="CLIENT_KEY")
    is_tls_first = broker.is_on("TLS_HANDSHAKE_FIRST")
    uses_tls = broker.is_on("TLS") or is_tls_first or bool(broker.files)
    broker.options.update(
        url=f"{'tls' if uses_tls else 'nats'}://{broker.required('ADDRESS')}",
        subject=broker.required("SUBJECT"),
        jetstream=broker.is_on("JETSTREAM"),
        tls_skip_verify=uses_tls and broker.is_on("TLS_SKIP_VERIFY"),
        tls_handshake_first=is_tls_first,
    )
    broker.add_files(
        credentials="USER_CREDENTIALS" if broker.text("USER_CREDENTIALS") else "NKEY_SEED"
    )
    if "credentials" not in broker.files and broker.text("USERNAME"):
        broker.options.update(username=broker.text("USERNAME"), password=broker.text("PASSWORD"))
    else:
        broker.options["token"] = broker.text("TOKEN")


def _mqtt(broker: Broker) -> None:
    scheme, _, rest = broker.required("BROKER").partition("://")
    broker.options.update(
        url=f"{_MQTT_SCHEMES.get(scheme, scheme)}://{rest}", topic=broker.required("TOPIC")
    )
    if "@" not in rest and broker.text("USERNAME"):
        broker.options.update(username=broker.text("USERNAME"), password=broker.text("PASSWORD"))


_TRANSLATORS = {"kafka": _kafka, "amqp": _amqp, "nats": _nats, "mqtt": _mqtt}
