"""While the database may lack revocations, every API answers 503, and replication waits."""

from contextlib import closing
from functools import partial

import pytest

from objstore_api.rest.remote_calls import call_resource
from objstore_api.sftp.logins import Authenticator
from objstore_core.base.config import config
from objstore_core.base.errors import OutdatedDatabase
from objstore_core.base.io import bridge
from objstore_features.namespace.remote_logins import issue_password_session
from objstore_features.replication.models import Transfer
from objstore_site.cell.operations import Operations
from tests.support.in_process import replicating
from tests.support.raw_asgi import plain, presigned


@pytest.fixture
def set_outdated(site, monkeypatch):
    segments = site.store.segments
    # The next tick would copy the inventory's value.
    monkeypatch.setattr(segments, "_inventory", None, raising=False)
    return partial(monkeypatch.setattr, segments, "is_database_outdated")


def test_each_http_api_refuses(site, api, bucket, set_outdated):
    path, origin = f"/{bucket}/k", {"origin": "https://example.com"}
    form = {"content-type": "application/x-www-form-urlencoded"}
    login = {"x-auth-user": api.key.access_key, "x-auth-key": api.key.secret_key}
    api.swift("PUT", path, b"1", expect=201)
    set_outdated(True)

    answers = {
        "read": api.s3("GET", path, headers=origin),
        "write": api.s3("PUT", path, b"2"),
        "presigned": site.send_s3(presigned(api.signer, "GET", path)),
        "preflight": site.send_s3(plain("OPTIONS", path, b"", origin)),
        "sts": api.s3("POST", "/", b"Action=GetSessionToken", form | origin),
        "iceberg": api.s3("GET", "/_iceberg/v1/config", headers=origin),
        "admin": api.s3("GET", "/minio/admin/v3/list-users", headers=origin),
        "swift log-in": site.swift("GET", "/auth/v1.0", headers=login),
        "swift account": api.swift("GET"),
        "swift object": api.swift("GET", path, headers=origin),
    }

    assert {name: one.status for name, one in answers.items()} == dict.fromkeys(answers, 503)


def test_sftp_refuses_new_and_open_connections(site, api, set_outdated):
    log_in = partial(Authenticator(site.store).by_password, api.key.access_key, api.key.secret_key)
    login = bridge.run(log_in("127.0.0.1"))
    set_outdated(True)

    for attempt in (log_in("127.0.0.1"), login.confirm(site.store)):
        with pytest.raises(OutdatedDatabase):
            bridge.run(attempt)


@pytest.mark.parametrize("operation", [call_resource, issue_password_session])
def test_the_clients_of_other_cells_are_refused(site, set_outdated, operation):
    set_outdated(True)

    with closing(Operations(site.store, config())) as served, pytest.raises(OutdatedDatabase):
        bridge.run(served._run(operation.__name__, {}, None))


def test_replication_counts_no_failure(api, set_outdated):
    source, target = api.new_bucket("Enabled"), api.new_bucket("Enabled")
    replicating.link(api, source, (target, {}))
    api.s3("PUT", f"/{source}/k", b"1")

    set_outdated(True)
    replicating.run(source)
    assert Transfer.objects.get(link__bucket__name=source).attempts == 0

    set_outdated(False)
    replicating.run(source)
    assert replicating.versions(target).count() == 1
