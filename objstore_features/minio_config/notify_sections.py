"""The `notify_` subsystems. Their values are read from the event targets, and not stored twice."""

from __future__ import annotations

from dataclasses import asdict
from typing import Any

from objstore_core.base.errors import InvalidArgument
from objstore_core.tenants.iam.actors import Actor
from objstore_features.events import targets
from objstore_features.events.brokers.files import read_option
from objstore_features.events.models import EventTarget
from objstore_features.events.senders import Destination
from objstore_features.minio_config import brokers, webhooks
from objstore_features.minio_config.syntax import Section, Values, as_values, is_enabled

# Stands for the path of a file whose content the target holds.
_STORED = "(stored)"


def sections(subsystem: str) -> list[Section]:
    """Those that exist."""
    kind = Section(subsystem).kind
    names = EventTarget.objects.filter(kind=kind).order_by("name").values_list("name", flat=True)
    suffix = "" if kind == "webhook" else f".{kind}"
    return [Section(subsystem, name.removesuffix(suffix)) for name in names]


def read(section: Section) -> Values | None:
    """Its values, including secrets."""
    target = _find(section)
    return None if target is None else _values(section, targets.settings(target))


def write(actor: Actor, section: Section, given: Values) -> None:
    """Create the target for the actor's tenant, or change the given keys. Off removes it."""
    target = _find(section)
    if not is_enabled(given):
        if target is not None:
            targets.remove(target.name, actor=actor.name)
        return
    if target is None:
        destination, tenant = Destination(**_options(section, given, {})), actor.tenant.name
        name = _target_name(section)
        targets.add(
            name, section.kind, destination, tenant=tenant, format="minio", actor=actor.name
        )
        return
    stored = targets.settings(target)
    current = _values(section, stored)
    # Only the difference is written, so options for which MinIO has no key stay.
    before, after = (_options(section, one, stored) for one in (current, current | given))
    if changes := {name: value for name, value in after.items() if value != before[name]}:
        # A new server gets only the secrets that come with its address.
        for name in targets.SENT_SECRETS:
            if after.get(name) and after[name] in given.values():
                changes[name] = after[name]
        targets.change(target.name, actor=actor.name, **changes)


def _target_name(section: Section) -> str:
    return section.name if section.kind == "webhook" else f"{section.name}.{section.kind}"


def _find(section: Section) -> EventTarget | None:
    rows = EventTarget.objects.filter(kind=section.kind)
    return rows.filter(name=_target_name(section)).first() or rows.filter(name=section.name).first()


def _options(section: Section, values: Values, stored: dict[str, Any]) -> dict[str, Any]:
    variables = section.variables(values)
    if section.kind == "webhook":
        (webhook,) = webhooks.enabled(variables).values()
        return asdict(webhook)
    (broker,) = brokers.enabled(variables)
    for option, (_, path) in broker.files.items():
        if path == _STORED and not stored.get(option):
            raise InvalidArgument(f"Give the path of the file for {option}.")
        broker.options[option] = stored[option] if path == _STORED else read_option(option, path)
    return asdict(Destination(**broker.options))


def _values(section: Section, stored: dict[str, Any]) -> Values:
    return {"enable": "on"} | _READERS[section.kind](Destination(**stored))


def _webhook(to: Destination) -> Values:
    return as_values(endpoint=to.url, auth_token=to.token)


def _kafka(to: Destination) -> Values:
    return as_values(
        brokers=to.url.partition("://")[2],
        topic=to.topic,
        sasl=bool(to.username),
        sasl_username=to.username,
        sasl_password=to.password,
        sasl_mechanism=to.sasl_mechanism.replace("scram-sha-", "sha"),
        tls=to.url.startswith("kafkas:"),
        tls_skip_verify=to.tls_skip_verify,
        client_tls_cert=to.client_cert and _STORED,
        client_tls_key=to.client_key and _STORED,
        compression_codec=to.compression,
    )


def _amqp(to: Destination) -> Values:
    return as_values(
        url=to.url,
        exchange=to.exchange,
        exchange_type=to.exchange_type,
        routing_key=to.routing_key,
        durable=not to.exchange_transient,
        auto_deleted=to.exchange_auto_delete,
    )


def _nats(to: Destination) -> Values:
    return as_values(
        address=to.url.partition("://")[2],
        subject=to.subject,
        username=to.username,
        password=to.password,
        token=to.token,
        nkey_seed=to.credentials and _STORED,
        tls=to.url.startswith("tls:"),
        tls_skip_verify=to.tls_skip_verify,
        tls_handshake_first=to.tls_handshake_first,
        cert_authority=to.ca_cert and _STORED,
        client_cert=to.client_cert and _STORED,
        client_key=to.client_key and _STORED,
        jetstream=to.jetstream,
    )


def _mqtt(to: Destination) -> Values:
    broker = to.url.replace("mqtt://", "tcp://", 1).replace("mqtts://", "ssl://", 1)
    return as_values(broker=broker, topic=to.topic, username=to.username, password=to.password)


_READERS = {"webhook": _webhook, "kafka": _kafka, "amqp": _amqp, "nats": _nats, "mqtt": _mqtt}
