"""Every client of an outside service follows the policy, with a real proxy and a private CA."""

import asyncio
import subprocess
import sys
from contextlib import closing
from uuid import uuid4

import pytest
from botocore.config import Config
from botocore.exceptions import BotoCoreError

from objects.tiers.backends.opening import open_storage
from objstore_core.base.config import override
from objstore_core.base.errors import IDPCommunicationError, InvalidIdentityToken
from objstore_core.django_helpers.sealed_columns import sealed_column
from objstore_core.kms.providers import vault
from objstore_core.kms.providers.base import ProviderError
from objstore_core.tenants.iam import oidc, oidc_login
from objstore_features.cdn.clients import http as cdn
from objstore_features.events.senders import SENDERS, Destination, SendFailed
from objstore_features.health import delivery, messages
from objstore_features.health.addresses import Address
from objstore_features.replication.errors import Down
from objstore_features.replication.models import Remote
from objstore_features.replication.peers import remotes
from objstore_features.replication.peers.remote_client import CLIENT_ERRORS, RemoteClient
from objstore_features.replication.targets import http as targets_http
from objstore_features.replication.targets.http import RemoteBucket
from tests.support.forward_proxy import PASSWORD, Authority, running_proxy, running_service
from tests.support.issuer import new_key
from tests.support.repository import REPOSITORY


def webhook(service):
    with SENDERS["webhook"]("hook", Destination(url=service.url)) as send:
        send({})


def purge(service):
    if (status := cdn.request("POST", service.url, {}).status) != 200:
        raise cdn.PurgeFailed(str(status))


def remote_at(service):
    remote = Remote(name="other", endpoint=service.url, region="us-east-1", access_key="key")
    remote.secret = sealed_column(Remote, "secret").seal(b"secret", remote.id)
    return remote


def remote_probe(service):
    if (status := remotes._ask_protocol(service.url).status) != 200:
        raise OSError(status)


def remote_client(service):
    with closing(RemoteClient(remote_at(service))) as client:
        client.get_path("/minio/admin/v3/info")
        client.head_bucket(Bucket="bucket")


def replication(service):
    async def send():
        bucket = RemoteBucket(remote_at(service), "bucket", 0)
        try:
            await bucket.request("PUT", "key", {}, body=b"content")
        finally:
            await bucket.close()

    asyncio.run(send())


def s3_storage(service, **options):
    """Tiers and backup destinations open it alike."""
    options |= {"endpoint_url": service.url, "access_key": "key", "secret_key": "secret"}
    once = Config(retries={"total_max_attempts": 1}, proxies=options.pop("proxies", None))
    open_storage("s3", {"bucket_name": "bucket", "client_config": once, **options}).size("blob")


def vault_transit(service, ca_file=None):
    service.document = {"data": {"ciphertext": "wrapped"}}
    token_file = service.directory / f"token-{uuid4()}"
    token_file.write_text("token")
    kms = {"vault_url": service.url, "vault_token_file": token_file, "vault_ca_file": ca_file}
    with override(kms=kms):
        assert vault.wrap("key", b"data key") == "wrapped"


def oidc_discovery(service, ca_file=None):
    issuer = f"{service.url}/{uuid4()}"
    keys = [new_key("one").as_dict(private=False)]
    service.document = {"issuer": issuer, "jwks_uri": issuer, "keys": keys}
    with override(oidc={"issuers": (issuer,), "ca_file": ca_file}):
        oidc.discover(issuer)


def oidc_token(service, ca_file=None):
    service.document = {"access_token": "unused", "id_token": "not a token"}
    known = oidc.Discovery({"issuer": service.url, "token_endpoint": service.url}, None, 0)
    with pytest.MonkeyPatch.context() as patch, override(oidc={"ca_file": ca_file}):
        patch.setattr(oidc, "discover", lambda _: known)
        # The exchange has succeeded once its token is examined.
        with pytest.raises(InvalidIdentityToken):
            oidc_login.finish(
                "/", {"state": "s", "code_verifier": "v"}, {"state": "s", "code": "c"}
            )


# Each client, and what it raises when the service cannot be reached.
CLIENTS = {
    webhook: SendFailed,
    purge: cdn.PurgeFailed,
    remote_probe: CLIENT_ERRORS,
    remote_client: CLIENT_ERRORS,
    replication: Down,
    s3_storage: CLIENT_ERRORS,
    vault_transit: ProviderError,
    oidc_discovery: IDPCommunicationError,
    oidc_token: IDPCommunicationError,
}
each_client = pytest.mark.parametrize("client", CLIENTS)
each_scheme = pytest.mark.parametrize("service", ["http", "https"], indirect=True)


@pytest.fixture(scope="module")
def authority(tmp_path_factory):
    return Authority(tmp_path_factory.mktemp("authority"))


@pytest.fixture(scope="module")
def other_authority(tmp_path_factory):
    return Authority(tmp_path_factory.mktemp("other"))


@pytest.fixture(autouse=True)
def _settings(authority, other_authority, tmp_path, monkeypatch):
    # Instead of certifi's long list.
    for name in ("REQUESTS_CA_BUNDLE", "SSL_CERT_FILE"):
        monkeypatch.setenv(name, str(other_authority.file))
    monkeypatch.setattr("botocore.retryhandler.delay_exponential", lambda **_: 0)
    crypto = {"master_key_file": tmp_path / "master.key"}
    with override(outbound={"ca_file": authority.file}, crypto=crypto):
        yield


@pytest.fixture
def service(request, authority, tmp_path):
    is_plain = getattr(request, "param", "https") == "http"
    with running_service(None if is_plain else authority.server) as running:
        running.directory = tmp_path
        yield running


@pytest.fixture
def proxy(request, authority, monkeypatch):
    uses_tls = getattr(request, "param", "http") == "https"
    with running_proxy(authority.server if uses_tls else None) as running:
        monkeypatch.setenv("http_proxy", running.setting)
        monkeypatch.setenv("HTTPS_PROXY", running.setting)
        yield running


def failure_of(client, service, **options):
    with pytest.raises(CLIENTS[client]) as raised:
        client(service, **options)
    assert service.requests == []
    # An event must not become a dead letter over the store's own settings.
    assert getattr(raised.value, "is_outage", True)
    return str(raised.value)


@each_client
@each_scheme
@pytest.mark.parametrize("proxy", ["http", "https"], indirect=True)
def test_requests_go_through_the_proxy(client, service, proxy):
    client(service)

    assert len(proxy.requests) == len(service.requests) > 0
    assert not any("Proxy-Authorization" in headers for _, headers in service.requests)


@each_client
def test_no_proxy_is_obeyed_where_the_libraries_would_not_understand_it(
    client, service, proxy, monkeypatch
):
    monkeypatch.setenv("NO_PROXY", "other.test; *.TEST")

    client(service)

    assert (proxy.requests, bool(service.requests)) == ([], True)


@each_client
@pytest.mark.parametrize("service", ["http"], indirect=True)
def test_loopback_is_reached_directly(client, service, proxy):
    service.url = f"http://127.0.0.1:{service.server_port}"

    client(service)

    assert (proxy.requests, bool(service.requests)) == ([], True)


@each_client
def test_an_unknown_authority_is_refused(client, service, proxy):
    with override(outbound={"ca_file": None}):
        failure_of(client, service)

    assert proxy.requests


@each_client
def test_a_certificate_for_another_name_is_refused(client, service):
    service.url = service.url.replace("service.test", "other.test")

    failure_of(client, service)


@pytest.mark.parametrize("client", [webhook, purge, remote_probe, vault_transit, oidc_discovery])
def test_a_certificate_with_only_a_common_name_is_refused_as_urllib3_does(client, tmp_path):
    authority = Authority(tmp_path, has_alternative_names=False)

    with running_service(authority.server) as service:
        service.directory = tmp_path
        with override(outbound={"ca_file": authority.file}):
            failure_of(client, service)


@each_client
@each_scheme
def test_a_proxy_with_an_unknown_authority_gets_no_request(client, service, monkeypatch, tmp_path):
    with running_proxy(Authority(tmp_path).server) as proxy:
        monkeypatch.setenv("ALL_PROXY", proxy.setting)
        failure_of(client, service)

    assert proxy.requests == []


@each_client
@each_scheme
def test_a_refused_password_is_an_outage_and_is_not_shown(client, service, proxy, monkeypatch):
    for name in ("http_proxy", "HTTPS_PROXY"):
        monkeypatch.setenv(name, proxy.setting.replace(PASSWORD, "hunter2"))

    assert "hunter2" not in failure_of(client, service)
    assert proxy.requests


@each_client
def test_an_unusable_setting_fails_the_request(client, service, monkeypatch, tmp_path, caplog):
    with override(outbound={"ca_file": tmp_path / "missing.pem"}):
        reasons = failure_of(client, service)
    monkeypatch.setenv("HTTPS_PROXY", "socks5://proxy.test")
    reasons += failure_of(client, service)

    reasons += "".join(getattr(record, "why", "") for record in caplog.records)
    assert "OBJSTORE_OUTBOUND_CA_FILE" in reasons
    assert "HTTPS_PROXY" in reasons


@each_client
def test_ssl_cert_file_is_trusted(client, service, authority, monkeypatch):
    monkeypatch.setattr(targets_http, "_system_context", targets_http._system_context.__wrapped__)
    monkeypatch.setenv("SSL_CERT_FILE", str(authority.file))
    monkeypatch.delenv("REQUESTS_CA_BUNDLE")

    with override(outbound={"ca_file": None}):
        client(service)

    assert service.requests


each_bundle_variable = pytest.mark.parametrize(
    ("client", "variable"),
    [
        (vault_transit, "REQUESTS_CA_BUNDLE"),
        (vault_transit, "CURL_CA_BUNDLE"),
        (oidc_discovery, "REQUESTS_CA_BUNDLE"),
        (oidc_token, "REQUESTS_CA_BUNDLE"),
        (s3_storage, "REQUESTS_CA_BUNDLE"),
        (s3_storage, "AWS_CA_BUNDLE"),
    ],
)


@each_bundle_variable
def test_a_bundle_replaces_the_systems_authorities_but_not_the_ca_file(
    client, variable, service, authority, other_authority, monkeypatch
):
    monkeypatch.delenv("REQUESTS_CA_BUNDLE")
    monkeypatch.setenv(variable, str(other_authority.file))
    monkeypatch.setenv("SSL_CERT_FILE", str(authority.file))

    with override(outbound={"ca_file": None}):
        failure_of(client, service)
    client(service)

    assert service.requests


@pytest.mark.parametrize("client", [vault_transit, oidc_discovery, s3_storage])
@each_scheme
@pytest.mark.parametrize("proxy", ["https"], indirect=True)
def test_a_bundle_replaces_the_systems_authorities_for_the_proxy_too(
    client, service, proxy, authority, monkeypatch
):
    monkeypatch.setenv("SSL_CERT_FILE", str(authority.file))

    with override(outbound={"ca_file": None}):
        failure_of(client, service)

    assert proxy.requests == []


@each_bundle_variable
def test_a_library_keeps_its_own_variable(client, variable, service, authority, monkeypatch):
    monkeypatch.delenv("REQUESTS_CA_BUNDLE")
    monkeypatch.setenv(variable, str(authority.file))

    with override(outbound={"ca_file": None}):
        client(service)

    assert service.requests


@pytest.mark.parametrize("client", [vault_transit, oidc_discovery, oidc_token, s3_storage])
def test_a_ca_file_of_one_service_replaces_all_others(
    client, service, proxy, authority, other_authority
):
    def option(file):
        return {"verify": str(file)} if client is s3_storage else {"ca_file": file}

    failure_of(client, service, **option(other_authority.file))
    with override(outbound={"ca_file": None}):
        client(service, **option(authority.file))

    assert service.requests


def test_a_message_to_the_owner_trusts_only_the_named_authority(service, other_authority):
    entry = (Address("a", f"https://localhost:{service.server_port}/"), messages.test_message())

    with override(outbound={"ca_file": other_authority.file}):
        delivery.send([entry])
    assert service.requests == []
    delivery.send([entry])
    assert len(service.requests) == 1


def test_the_library_of_another_storage_accepts_the_authority(service, authority):
    program = f"""
import requests
from django.core.files.storage import Storage
from objects.tiers.backends.opening import open_storage
class Other(Storage): ...
open_storage("__main__.Other", {{}})
requests.get("https://localhost:{service.server_port}/", verify="{authority.file}", timeout=60)
"""
    subprocess.run([sys.executable, "-c", program], cwd=REPOSITORY, check=True)

    assert len(service.requests) == 1


def test_the_proxies_of_a_tier_replace_the_environments(service, proxy):
    s3_storage(service, proxies={})
    with running_proxy() as own:
        with pytest.raises(BotoCoreError):
            s3_storage(service, proxies={"https": own.url})

    assert (len(proxy.requests), len(own.requests), len(service.requests)) == (0, 1, 1)


@pytest.mark.parametrize("service", ["http"], indirect=True)
def test_a_redirect_of_vault_chooses_its_proxy_again(service, proxy):
    with running_service() as active:
        active.document = {"data": {"ciphertext": "wrapped"}}
        service.location = f"http://127.0.0.1:{active.server_port}"
        vault_transit(service)

    ((_, headers),) = active.requests
    assert "Proxy-Authorization" not in headers
    assert len(proxy.requests) == 1


@pytest.mark.parametrize("service", ["http"], indirect=True)
def test_a_webhooks_password_is_not_in_the_url_that_the_proxy_logs(service, proxy):
    plain = service.url
    service.url = plain.replace("//", "//me:hunter2@") + "/hook?a=b"

    webhook(service)

    assert proxy.requests[0][0] == f"{plain}/hook?a=b"
    assert service.requests[0][1]["Authorization"] == "Basic bWU6aHVudGVyMg=="
