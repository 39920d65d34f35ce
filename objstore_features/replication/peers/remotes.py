"""Registering other deployments and S3 servers."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import closing
from functools import partial
from typing import Any

import urllib3
from django.db import IntegrityError, transaction

from buckets.configuration.replication import REMOTE_NAME
from objstore_core.base.errors import (
    DeleteConflict,
    EntityAlreadyExists,
    InvalidArgument,
    InvalidRequest,
    NoSuchEntity,
)
from objstore_core.base.io import deadline
from objstore_core.base.outbound import for_urllib3
from objstore_core.base.wording import counted
from objstore_core.django_helpers.dependents import Dependent
from objstore_core.django_helpers.sealed_columns import sealed_column
from objstore_core.tenants import accounts, audit
from objstore_core.tenants.keyring import keyring
from objstore_features.replication.formats.manifest import PROTOCOL, SUBRESOURCE
from objstore_features.replication.models import Remote
from objstore_features.replication.peers import claims
from objstore_features.replication.peers.remote_client import (
    CLIENT_ERRORS,
    CONNECT_S,
    RemoteClient,
    error_code,
    secret_of,
)
from objstore_features.replication.transfers import backlog

MIN_BANDWIDTH = 64 << 10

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
    all_tenants: bool = False,
    bandwidth: int | None = None,
    actor: str,
) -> Remote:
    """Set what is given. New connection settings are tested first."""
    is_new, old_server = remote._state.adding, claims.server_of(remote.endpoint)
    if all_tenants and tenant is not None:
        raise InvalidArgument("Give a tenant or all_tenants, not both.")
    if all_tenants:
        remote.tenant = None
    elif tenant is not None:
        remote.tenant = accounts.find_tenant(tenant)
    if bandwidth is not None:
        if bandwidth and not MIN_BANDWIDTH <= bandwidth < 2**62:
            raise InvalidArgument("The bandwidth is at least 64 KiB per second, or 0 for no limit.")
        remote.bandwidth = bandwidth
    if is_new or any((endpoint, access_key, secret_key, region)):
        _set_connection(remote, endpoint, access_key, secret_key, region)
        probe(remote)
    try:
        with transaction.atomic():
            remote.save()
            if not is_new and claims.server_of(remote.endpoint) != old_server:
                _check_claims(remote)
            audit.record(
                actor,
                "remote.add" if is_new else "remote.change",
                remote.name,
                endpoint=remote.endpoint,
            )
    except IntegrityError:
        raise EntityAlreadyExists(f"There is already a remote named {remote.name}.") from None
    return remote


def test_settings(existing: str | None, **connection: str) -> str:
    """Try a new remote, or an existing one with these changes, and say what answered."""
    remote = find(existing) if existing else Remote(name="under test", region="us-east-1")
    _set_connection(remote, **connection)
    may_list = probe(remote)
    server = "An objstore" if remote.is_objstore else "An S3 server"
    if may_list:
        return f"{server} accepted the key and listed its buckets."
    return f"{server} answered, but does not allow this key to list buckets."


def _set_connection(
    remote: Remote,
    endpoint: str | None = None,
    access_key: str | None = None,
    secret_key: str | None = None,
    region: str | None = None,
) -> None:
    remote.endpoint = (endpoint or remote.endpoint).strip().lower().rstrip("/")
    remote.access_key, remote.region = (
        (access_key or remote.access_key).strip(),
        region or remote.region,
    )
    secret = (secret_key or ("" if remote._state.adding else secret_of(remote))).strip()
    if not _ENDPOINT.fullmatch(remote.endpoint):
        raise InvalidArgument(
            "The endpoint is http://HOST:PORT or https://HOST:PORT, with no path."
        )
    if not (secret and _WORD.fullmatch(remote.access_key)):
        raise InvalidArgument("A remote needs an access key and a secret key.")
    remote.secret = keyring().seal_column(sealed_column(Remote, "secret"), secret, remote.id)


def _check_claims(remote: Remote) -> None:
    backlog.lock()
    for link in remote.link_set.defer("report"):
        if rival := claims.rival_of(link):
            raise InvalidRequest(
                f"At that endpoint, the buckets {link.bucket} and {rival.bucket} of different"
                f" tenants would both replicate to {link.target_bucket}."
            )


def sharing_warning(remote: Remote) -> str | None:
    """What an operator must know about a remote that all tenants may use."""
    if remote.tenant_id is not None:
        return None
    return (
        f"Every tenant may use the remote {remote.name}, and so write to, delete from and list"
        " the buckets that its key reaches."
    )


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


def dependents(remote: Remote) -> Iterator[Dependent]:
    """What uses a remote."""
    for link in remote.link_set.defer("report"):
        effect = f"The bucket {link.bucket} replicates to {link.target_bucket} at this remote."
        yield Dependent(effect, str(link.bucket), blocks=True)
    if imports := remote.import_set.count():
        yield Dependent(
            f"The record of {counted(imports, 'import')} is deleted, and any that is still running"
            " stops. Imported objects and identities stay, but a later import no longer follows"
            " their deletion at the source."
        )


def describe(remote: Remote) -> dict[str, Any]:
    shown = ("name", "endpoint", "region", "access_key", "is_objstore", "bandwidth")
    return {name: getattr(remote, name) for name in shown} | {
        "tenant": remote.tenant.name if remote.tenant else None
    }


def enable_versioning(name: str, bucket: str, *, may_change: bool, actor: str) -> None:
    """Raises `InvalidRequest` unless the remote's bucket has versioning afterwards."""
    advice = f"Turn on versioning in {bucket} at {name}."
    try:
        with closing(RemoteClient(find(name))) as client:
            if client.get_bucket_versioning(Bucket=bucket).get("Status") == "Enabled":
                return
            if not may_change:
                raise InvalidRequest(f"{advice} Only an operator can do that from here.")
            client.put_bucket_versioning(
                Bucket=bucket, VersioningConfiguration={"Status": "Enabled"}
            )
    except CLIENT_ERRORS as error:
        reason = error_code(error) or "no answer"
        raise InvalidRequest(f"{advice} That failed from here, with {reason}.") from error
    audit.record(actor, "remote.enable_versioning", name, bucket=bucket)


def probe(remote: Remote) -> bool:
    """Find out whether the remote is an objstore; `InvalidRequest` if its key does not work.

    Returns whether the key may list buckets.
    """
    hint = ""
    try:
        ask = partial(_ask_protocol, remote.endpoint)
        answer = deadline.call(f"The remote {remote.name}", ask, timeout_s=2 * CONNECT_S)
        if answer.status in (500, 502, 503, 504):
            raise ValueError(f"it answered {answer.status}")
        remote.is_objstore = answer.headers.get("x-objstore-replication") == str(PROTOCOL)
        if remote.is_objstore:
            remote.region = answer.headers.get("x-amz-bucket-region", remote.region)
        elif answer.headers.get("content-type", "").startswith("text/html"):
            hint = "It answers with a web page. Give the address of the S3 API, not of a console. "
        with closing(RemoteClient(remote)) as client:
            listed = client.list_buckets()
        # botocore takes any well-formed page for an empty answer.
        if hint and "Buckets" not in listed:
            raise ValueError("It did not list any buckets.")
    except (*CLIENT_ERRORS, ValueError) as error:
        # A key that may only replicate cannot list buckets, but its signature was accepted.
        if error_code(error) != "AccessDenied":
            raise InvalidRequest(f"Cannot use {remote.endpoint}: {hint}{error}") from error
        return False
    return True


def _ask_protocol(endpoint: str) -> urllib3.BaseHTTPResponse:
    with for_urllib3.pool_for(endpoint, deadline_s=2 * CONNECT_S) as pool:
        answer = pool.request("GET", f"{endpoint}/?{SUBRESOURCE}", preload_content=False)
        answer.close()
    return answer
