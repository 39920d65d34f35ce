"""People log in at any cell, and the directory cell's synchronization reaches all."""

import pytest
import requests
from minio.credentials import LdapIdentityProvider

from objstore_core.base.errors import InvalidRequest
from objstore_features.namespace.directory import cells
from tests.support.cells import error_code
from tests.support.issuer import running_issuer
from tests.support.sftp_clients import connected
from tests.support.slapd import PASSWORD, running_slapd

pytestmark = pytest.mark.cluster


@pytest.mark.extended
def test_a_person_who_leaves_a_group_loses_its_access_in_every_cell(east, west, tmp_path):
    with running_slapd(tmp_path) as slapd:
        west.rest("POST", "identity-sources", json=slapd.settings | {"name": "corp"})
        west.store.manage("identity", "map", "corp", "--group", slapd.data, "--policy", "readwrite")
        assert LdapIdentityProvider(west.endpoint, "analyst", PASSWORD).retrieve().session_token
        key = west.rest("POST", "access-keys", json={"user": "analyst"}).json()
        clients = {
            cell.bucket(): cell.client(key["access_key"], key["secret_key"])
            for cell in (east, west)
        }
        for bucket, s3 in clients.items():
            s3.put_object(Bucket=bucket, Key="k")
        with connected(west.store.sftp_port, "analyst", PASSWORD) as sftp:
            assert [sftp.listdir(bucket) for bucket in clients] == [["k"], ["k"]]

        slapd.set_members(slapd.data)
        west.rest("POST", "identity-sources/corp/sync", json={})

        for bucket, s3 in clients.items():
            assert error_code(s3.get_object, Bucket=bucket, Key="k") == "AccountProblem"
        west.rest("DELETE", "identity-sources/corp")
        assert west.get("identity-accounts")["results"] == []


@pytest.mark.extended
def test_a_first_single_sign_on_works_away_from_the_directory(west):
    with running_issuer() as issuer, requests.Session() as browser:
        source = {"name": "sso", "kind": "oidc", "issuer": issuer.url, "client_id": "app"}
        west.rest("POST", "identity-sources", json=source)
        west.rest("POST", "identity-mappings", json={"source": "sso", "subject": "staff"})
        issuer.claims = {"groups": ["staff"]}

        me = browser.get(f"{west.console}/ui/login/oidc/source/sso/?next=/api/v1/me")

        assert me.url == f"{west.console}/api/v1/me", me.text
        assert me.json()["role"] == "tenant_user"
        west.rest("DELETE", "identity-sources/sso")


@pytest.mark.extended
def test_a_store_of_an_earlier_release_cannot_join_once_there_is_a_source(east):
    source = {"name": "sso", "kind": "oidc", "issuer": "https://127.0.0.1:1", "client_id": "app"}
    east.rest("POST", "identity-sources", json=source)
    token = east.store.manage("namespace", "token").strip()
    as_0_3_describes_itself = {"name": "old", "region": "old", "addresses": ["127.0.0.1:1"]}

    with pytest.raises(InvalidRequest, match="Upgrade this store first"):
        cells._present(token, as_0_3_describes_itself)

    east.rest("DELETE", "identity-sources/sso")
