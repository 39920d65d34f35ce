"""Registering other deployments and S3 servers."""

from __future__ import annotations

import importlib
import re
import ssl
from typing import Any

import urllib3
from botocore.exceptions import BotoCoreError, ClientError
from django.db import IntegrityError, transaction

from buckets.configuration.replication import REMOTE_NAME
from core.errors import (
    DeleteConflict,
    EntityAlreadyExists,
    InvalidArgument,
    InvalidRequest,
    NoSuchEntity,
)
from replication.manifest import PROTOCOL, SUBRESOURCE
from replication.models import Remote
from tenants import accounts, audit
from tenants.keyring import keyring

CONNECT_S = 5
IDLE_S = 30
MIN_BANDWIDTH = 64 << 10
CLIENT_ERRORS = (BotoCoreError, ClientError, urllib3.exceptions.HTTPError)

_ENDPOINT = re.compile(r"https?://([\w.-]+|\[[0-9a-f:]+\])(:[0-9]{1,5})?", re.ASCII)
_WORD = re.compile(r"[!-~]{1,256}")


def add(name: str, *, actor: str, **settings: Any) -> Remote:
    """Test the connection, then save. See `change` for the settings."""
    if not re.fullmatch(REMOTE_NAME, name):
        raise InvalidArgument("A remote's name has 1 to 64 letters, digits and characters from ._-")
    return change(Remote(name=name, region="us-east-1"), actor=actor, **settings)


def change(
    remote: Remote,
    *,
    endpoint: str | None = None,
    access_key: str | None = None,
    secret_key: str | None = None,
    region: str | None = None,
    tenant: str | None = None,
    bandwidth: int | None = None,
    actor: str,
) -> Remote:
    """Set what is given. New connection settings are tested first."""
    is_new = remote._state.adding
    if tenant is not None:
        remote.tenant = accounts.find_tenant(tenant)
    if bandwidth is not None:
        if bandwidth and not MIN_BANDWIDTH <= bandwidth < 2**62:
            raise InvalidArgument("The bandwidth is at least 64 KiB per second, or 0 for no limit.")
        remote.bandwidth = bandwidth
    if is_new or any((endpoint, access_key, secret_key, region)):
        remote.endpoint = (endpoint or remote.endpoint).strip().lower().rstrip("/")
        remote.access_key, remote.region = (
            (access_key or remote.access_key).strip(),
            region or remote.region,
        )
        secret = (secret_key or ("" if is_new else secret_of(remote))).strip()
        if not _ENDPOINT.fullmatch(remote.endpoint):
            raise InvalidArgument(
                "The endpoint is http://HOST:PORT or https://HOST:PORT, with no path."
            )
        if not (secret and _WORD.fullmatch(remote.access_key)):
            raise InvalidArgument("A remote needs an access key and a secret key.")
        remote.secret = keyring().seal(secret, f"remote:{remote.id}")
        probe(remote)
    try:
        with transaction.atomic():
            remote.save()
            audit.record(
                actor,
                "remote.add" if is_new else "remote.change",
                remote.name,
                endpoint=remote.endpoint,
            )
    except IntegrityError:
        raise EntityAlreadyExists(f"There is already a remote named {remote.name}.") from None
    return remote


def find(name: str) -> Remote:
    remote = Remote.objects.filter(name=name).first() if re.fullmatch(REMOTE_NAME, name) else None
    if remote is None:
        raise NoSuchEntity(f"There is no remote named {name}.")
    return remote


@transaction.atomic
def remove(name: str, *, actor: str) -> None:
    remote = find(name)
    if link := remote.link_set.first():
        raise DeleteConflict(f"The bucket {link.bucket} replicates to this remote.")
    remote.delete()
    audit.record(actor, "remote.remove", name)


def describe(remote: Remote) -> dict[str, Any]:
    shown = ("name", "endpoint", "region", "access_key", "is_objstore", "bandwidth")
    return {name: getattr(remote, name) for name in shown} | {
        "tenant": remote.tenant.name if remote.tenant else None
    }


def secret_of(remote: Remote) -> str:
    return keyring().open(bytes(remote.secret), f"remote:{remote.id}")


def client(remote: Remote) -> Any:
    """A boto3 client that trusts the system's certificates, as replication's own client does."""
    # Loaded on first use: gateways import this module, and most never need it.
    boto3, botocore = map(importlib.import_module, ("boto3", "botocore.config"))
    settings = botocore.Config(
        connect_timeout=CONNECT_S,
        read_timeout=IDLE_S,
        retries={"total_max_attempts": 2},
        signature_version="s3v4",
        s3={"addressing_style": "path"},
        proxies={},
    )
    return boto3.Session().client(
        "s3",
        endpoint_url=remote.endpoint,
        region_name=remote.region,
        aws_access_key_id=remote.access_key,
        aws_secret_access_key=secret_of(remote),
        verify=ssl.get_default_verify_paths().cafile,
        config=settings,
    )


def error_code(error: Exception) -> str:
    return (
        str(error.response.get("Error", {}).get("Code")) if isinstance(error, ClientError) else ""
    )


def probe(remote: Remote) -> None:
    """Find out whether the remote is an objstore; `InvalidRequest` if its key does not work."""
    try:
        answer = urllib3.request(
            "GET",
            f"{remote.endpoint}/?{SUBRESOURCE}",
            timeout=CONNECT_S,
            retries=False,
            preload_content=False,
        )
        answer.close()
        if answer.status in (500, 502, 503, 504):
            raise ValueError(f"it answered {answer.status}")
        remote.is_objstore = answer.headers.get("x-objstore-replication") == str(PROTOCOL)
        if remote.is_objstore:
            remote.region = answer.headers["x-amz-bucket-region"]
        client(remote).list_buckets()
    except (*CLIENT_ERRORS, ValueError) as error:
        # A key that may only replicate cannot list buckets, but its signature was accepted.
        if error_code(error) != "AccessDenied":
            raise InvalidRequest(f"Cannot use {remote.endpoint}: {error}") from error
