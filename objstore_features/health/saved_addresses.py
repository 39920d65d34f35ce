"""Adds, lists, tests and removes the addresses that are saved for all hosts."""

from __future__ import annotations

import re
from collections.abc import Sequence
from importlib import import_module
from typing import Any

from django.db import transaction

from objstore_core.base.errors import EntityAlreadyExists, InvalidArgument, NoSuchEntity
from objstore_core.django_helpers.sealed_columns import sealed_column
from objstore_core.tenants import audit
from objstore_features.activity.models import NotificationAddress
from objstore_features.health import addresses, messages
from objstore_features.health.addresses import Address, Sealed

MAX_ADDRESSES, MAX_URL = 20, 4096
_NAME = re.compile(r"[A-Za-z0-9][\w-]{0,63}", re.ASCII)
_DELIVERY = "objstore_features.health.delivery"


def refresh_copy() -> list[Sealed]:
    """Returns the saved addresses, and keeps them in the home for times without a database."""
    rows = NotificationAddress.objects.order_by("name")
    saved = [Sealed(row.name, bytes(row.url), row.is_heartbeat) for row in rows]
    addresses.write_copy(saved)
    return saved


def describe() -> list[dict[str, Any]]:
    """The saved addresses and those of this process's settings, without their URLs."""
    saved = map(_described, NotificationAddress.objects.order_by("name"))
    own = (
        {"name": one.name, "service": "", "heartbeat": one.is_heartbeat, "origin": "settings"}
        for one in addresses.of_settings()
    )
    return [*saved, *own]


def add(name: str, url: str, *, heartbeat: bool = False, actor: str) -> dict[str, Any]:
    """Save an address, without sending anything to it."""
    if not _NAME.fullmatch(name):
        raise InvalidArgument("A name has up to 64 letters, digits, hyphens and underscores.")
    address, delivery = candidate(url, heartbeat=heartbeat), import_module(_DELIVERY)
    if heartbeat:
        service, error = "Heartbeat", delivery.heartbeat_error(address.url)
    else:
        [(service, error)] = delivery.send([(address, None)])
    if error:
        raise InvalidArgument(error)
    sealed = sealed_column(NotificationAddress, "url").seal(address.url.encode(), name)
    with transaction.atomic():
        row, is_new = NotificationAddress.objects.get_or_create(
            name=name, defaults={"url": sealed, "service": service, "is_heartbeat": heartbeat}
        )
        if not is_new:
            raise EntityAlreadyExists(f"An address named {name} exists. Remove it first.")
        if NotificationAddress.objects.count() > MAX_ADDRESSES:
            raise InvalidArgument(f"A store can have {MAX_ADDRESSES} addresses.")
        audit.record(actor, "notify.add", name, service=service)
        transaction.on_commit(refresh_copy)
    return _described(row)


@transaction.atomic
def remove(name: str, *, actor: str) -> None:
    if not (_NAME.fullmatch(name) and NotificationAddress.objects.filter(name=name).delete()[0]):
        raise NoSuchEntity("No saved address has that name.")
    audit.record(actor, "notify.remove", name)
    transaction.on_commit(refresh_copy)


def candidate(url: str, *, heartbeat: bool = False) -> Address:
    """An address that a user has typed."""
    urls = addresses.split(url) if len(url) <= MAX_URL else []
    if len(urls) != 1 or not urls[0].isprintable():
        raise InvalidArgument(f"Give one URL of at most {MAX_URL} characters.")
    return Address("new", urls[0], heartbeat, is_saved=True)


def named(name: str = "") -> list[Address]:
    """The address of that name, or all."""
    known = [*(one.open() for one in refresh_copy()), *addresses.of_settings()]
    if found := [one for one in known if name in ("", one.name)]:
        return found
    raise NoSuchEntity("No address has that name." if name else "The store has no addresses.")


def send_test(chosen: Sequence[Address]) -> dict[str, str]:
    """Returns an error for each name, which is empty after a success."""
    delivery = import_module(_DELIVERY)
    batch = [(one, messages.test_message()) for one in chosen if not one.is_heartbeat]
    results = zip(batch, delivery.send(batch), strict=True)
    errors = {one.name: result.error for (one, _), result in results}
    return errors | {one.name: delivery.ping(one) for one in chosen if one.is_heartbeat}


def _described(row: NotificationAddress) -> dict[str, Any]:
    return {
        "name": row.name,
        "service": row.service,
        "heartbeat": row.is_heartbeat,
        "origin": "saved",
    }
