"""KMS keys with each provider: real Vault and SoftHSM, rotation, outages and management."""

import os
import subprocess
import threading
from contextlib import contextmanager
from pathlib import Path

import hvac
import pytest
from django.contrib.auth.models import User
from django.core.management.base import CommandError
from django.test import Client

from objects.models import Version
from objstore_core.base.config import config, override
from objstore_core.base.errors import OperationAborted
from objstore_core.base.names import random_hex
from objstore_core.django_helpers import statements
from objstore_core.jobs.models import Job
from objstore_core.jobs.step import NotYet
from objstore_core.kms import keyring
from objstore_core.kms.models import KmsKey
from objstore_site.hosts import doctor
from tests.clients.installed import program
from tests.support.commands import run_json
from tests.support.dripping import dripping
from tests.support.in_process.boto import read, refused
from tests.support.in_process.logins import logged_in
from tests.support.local_store import free_ports, wait_for
from tests.support.work import Claim, perform
from workers.handlers.versions.rewrap import rewrap

SOFTHSM = Path("/usr/lib/softhsm/libsofthsm2.so")


@pytest.fixture(autouse=True)
def no_key_cache(monkeypatch):
    monkeypatch.setattr(keyring, "CACHE_S", 0)


@pytest.fixture(scope="module")
def vault(tmp_path_factory):
    home, (port, *_) = tmp_path_factory.mktemp("vault"), free_ports(2)
    arguments = ["-dev", "-dev-no-store-token", "-dev-root-token-id=root"]
    command = [program("vault"), "server", *arguments, f"-dev-listen-address=127.0.0.1:{port}"]
    with subprocess.Popen(command, env={"HOME": home}, stdout=subprocess.DEVNULL) as server:
        try:
            client = hvac.Client(f"http://127.0.0.1:{port}", "root")

            def is_up():
                try:
                    return client.is_authenticated()
                except OSError, hvac.exceptions.VaultError:
                    return False

            wait_for(is_up, "Vault")
            client.sys.enable_secrets_engine("transit")
            (home / "token").write_text("\ufeffroot\r\n")
            yield {"vault_url": client.url, "vault_token_file": home / "token"}
        finally:
            server.kill()


@pytest.fixture(scope="module")
def pkcs11(tmp_path_factory):
    if not SOFTHSM.exists():
        pytest.skip("NOT TESTED: Debian's softhsm2 is not installed")
    home = tmp_path_factory.mktemp("softhsm")
    (home / "softhsm.conf").write_text(f"directories.tokendir = {home}\n")
    (home / "pin").write_text("1234\n")
    os.environ["SOFTHSM2_CONF"] = str(home / "softhsm.conf")
    arguments = ["--init-token", "--free", "--label=store", "--pin=1234", "--so-pin=5678"]
    subprocess.run(["softhsm2-util", *arguments], check=True, capture_output=True)
    return {"pkcs11_module": SOFTHSM, "pkcs11_token": "store", "pkcs11_pin_file": home / "pin"}


@contextmanager
def providing(request, provider):
    with override(kms={} if provider == "local" else request.getfixturevalue(provider)):
        yield


def new_key(provider="local"):
    return run_json("kms", "create", f"key-{random_hex(8)}", "--provider", provider)["name"]


def under(key):
    return {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": key}


def key_versions(bucket):
    rows = Version.objects.filter(bucket__name=bucket).order_by("key")
    return [row.encryption["key_version"] for row in rows]


@pytest.mark.parametrize("provider", ["local", "vault", "pkcs11"])
def test_rotation_rewraps_the_keys_and_leaves_the_data(request, s3, bucket, provider):
    with providing(request, provider):
        key, unrelated = new_key(provider), new_key()
        for name, used in (("a", key), ("b", key), ("unrelated", unrelated)):
            s3.put_object(Bucket=bucket, Key=name, Body=name.encode(), **under(used))
        where = {"Bucket": bucket, "Key": "open"}
        where["UploadId"] = s3.create_multipart_upload(**where, **under(key))["UploadId"]
        part = {
            "PartNumber": 1,
            "ETag": s3.upload_part(**where, PartNumber=1, Body=b"open")["ETag"],
        }
        first = Version.objects.get(bucket__name=bucket, key="a")
        extents = list(first.extents.values())

        assert run_json("kms", "rotate", key)["rewrapping"]
        assert Job.objects.filter(family="rewrap", key=key).exists()
        assert (read(s3, bucket, "a"), key_versions(bucket)) == (b"a", [1, 1, 1])
        perform(rewrap, key)
        s3.complete_multipart_upload(**where, MultipartUpload={"Parts": [part]})

        assert key_versions(bucket) == [2, 2, 2, 1]
        assert [read(s3, bucket, name) for name in ("a", "b", "open")] == [b"a", b"b", b"open"]
        assert Version.objects.get(id=first.id).encryption["wrapped"] != first.encryption["wrapped"]
        assert list(first.extents.values()) == extents
        assert not KmsKey.objects.get(name=key).rewrapping
        assert run_json("kms", "check", key)["usable"]


@pytest.mark.parametrize("provider", ["vault", "pkcs11"])
def test_an_unreachable_provider_gives_503_and_loses_nothing(request, api, s3, bucket, provider):
    key = new_key()
    s3.put_object(Bucket=bucket, Key="k", Body=b"data", **under(key))
    outage = {"vault_url": f"http://127.0.0.1:{free_ports(1)[0]}", "pkcs11_token": "absent"}
    with providing(request, provider):
        run_json("kms", "rotate", key, "--provider", provider)
        with override(kms=outage), pytest.raises(OperationAborted, match=provider):
            perform(rewrap, key)
        assert KmsKey.objects.get(name=key).rewrapping
        perform(rewrap, key)
        where = {"Bucket": bucket, "Key": "open"}
        where["UploadId"] = s3.create_multipart_upload(**where, **under(key))["UploadId"]
        part = {"PartNumber": 1, "ETag": s3.upload_part(**where, PartNumber=1, Body=b"x")["ETag"]}
        assert read(s3, bucket, "k") == b"data"  # which must not cache its key

        with override(kms=outage):
            with refused(
                "KMS.KeyUnavailableException", f"{provider} provider of the KMS key {key}"
            ):
                read(s3, bucket, "k")
            with refused("KMS.KeyUnavailableException"):
                s3.put_object(Bucket=bucket, Key="k", Body=b"new", **under(key))
            answer = api.get(f"buckets/{bucket}/objects/k", expect=503)
            assert ("Retry-After" in answer, "127.0.0.1" in answer.text) == (True, False)
            with pytest.raises(CommandError, match="cannot be used"):
                new_key(provider)
            assert "cannot be used" in next(doctor._kms(config())).problem
        assert read(s3, bucket, "k") == b"data"

        # An upload that cannot be rewrapped must not land on a version that may be retired.
        run_json("kms", "rotate", key, "--provider", "local")
        with override(kms=outage), refused("KMS.KeyUnavailableException"):
            s3.complete_multipart_upload(**where, MultipartUpload={"Parts": [part]})
        s3.complete_multipart_upload(**where, MultipartUpload={"Parts": [part]})
    assert read(s3, bucket, "open") == b"x"


def test_a_vault_that_drips_its_answer_is_cut_off(site, s3, bucket, tmp_path, monkeypatch):
    key = new_key()
    KmsKey.objects.filter(name=key).update(versions=[["vault", "reference"]])
    (tmp_path / "token").write_text("token")
    monkeypatch.setattr(site.store.keyring, "_timeout_s", 0.3)
    settings = {"vault_token_file": tmp_path / "token", "timeout_s": 0.3}
    with dripping() as peer, override(kms=settings | {"vault_url": peer.url}):
        with refused("KMS.KeyUnavailableException"):
            s3.put_object(Bucket=bucket, Key="k", Body=b"x", **under(key))
        with pytest.raises(CommandError, match="cannot be used"):
            new_key("vault")
        wait_for(lambda: not peer.connected(), "the connections to be closed")
    KmsKey.objects.filter(name=key).delete()


def test_a_token_that_hangs_fails_in_time(site, monkeypatch):
    release = threading.Event()
    monkeypatch.setattr("objstore_core.kms.providers.pkcs11.create", lambda name: release.wait())
    with override(kms={"timeout_s": 0.02}), pytest.raises(CommandError, match="did not answer"):
        new_key("pkcs11")
    release.set()


def test_the_keys_of_one_provider_are_rewrapped_in_turns(request, s3, bucket):
    with providing(request, "pkcs11"):
        first, second = new_key("pkcs11"), new_key("pkcs11")
        s3.put_object(Bucket=bucket, Key="k", Body=b"x", **under(first))
        running = rewrap(first, None, Claim())
        next(running)
        with pytest.raises(NotYet, match="another key"):
            perform(rewrap, second)
        running.close()
        perform(rewrap, second)


def test_objects_that_cannot_be_rewrapped_hold_back_no_others(s3, bucket):
    key = new_key()
    for name in [*(f"bad-{number}" for number in range(20)), "good"]:
        s3.put_object(Bucket=bucket, Key=name, Body=b"x", **under(key))
    for row in Version.objects.filter(bucket__name=bucket, key__startswith="bad"):
        damaged = row.encryption | {"wrapped": "A" * 80}
        Version.objects.filter(id=row.id).update(encryption=damaged)
    run_json("kms", "rotate", key)

    with pytest.raises(OperationAborted, match=f"{bucket}/bad-"):
        perform(rewrap, key)

    assert key_versions(bucket) == [1] * 20 + [2]


def test_a_tenants_keys_are_deleted_with_it(api, operator):
    key = run_json("kms", "create", f"key-{random_hex(8)}", "--tenant", api.tenant.name)["name"]
    operator.delete(f"tenants/{api.tenant.name}", expect=204)
    assert not KmsKey.objects.filter(name=key).exists()


def test_a_disabled_key_refuses_reads_and_writes_until_it_is_enabled(operator, s3, bucket):
    key = operator.post("kms-keys", {"name": f"key-{random_hex(8)}"}, expect=201).json()["name"]
    s3.put_object(Bucket=bucket, Key="k", Body=b"data", **under(key))
    assert operator.post(f"kms-keys/{key}/rotate").json()["version"] == 2
    operator.patch(f"kms-keys/{key}", {"enabled": False}, expect=200)

    with refused("KMS.DisabledException"):
        read(s3, bucket, "k")
    with refused("KMS.DisabledException"):
        s3.copy_object(Bucket=bucket, Key="copy", CopySource=f"{bucket}/k", **under(key))
    with pytest.raises(NotYet):
        perform(rewrap, key)
    run_json("kms", "enable", key)
    assert read(s3, bucket, "k") == b"data"


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["create", "a b"], "letters, digits"),
        (["create", "default", "--tenant", "x"], "all tenants"),
        (["create", "unconfigured", "--provider", "vault"], "OBJSTORE_KMS_VAULT_URL"),
        (["create", "unconfigured", "--provider", "pkcs11"], "OBJSTORE_KMS_PKCS11_MODULE"),
        (["rotate", "absent"], "no key"),
    ],
)
def test_the_command_explains_what_it_refuses(site, arguments, message):
    before = run_json("kms", "list")
    with pytest.raises(CommandError, match=message):
        run_json("kms", *arguments)
    assert run_json("kms", "list") == before


def test_operators_manage_keys_in_the_dashboard_and_the_admin(api, operator):
    name, ui = f"key-{random_hex(8)}", logged_in(operator)
    logged_in(api).post("/ui/encryption/", {"name": name})
    assert not KmsKey.objects.filter(name=name).exists()
    ui.post("/ui/encryption/", {"name": name})
    assert "already a key" in ui.post("/ui/encryption/", {"name": name}).text
    assert (
        "Rewrapping" in ui.post("/ui/encryption/", {"do": "rotate", "item": name}, follow=True).text
    )

    admin, key = Client(), KmsKey.objects.get(name=name)
    root = User.objects.create(username=name, is_staff=True, is_superuser=True)
    admin.force_login(root, "django.contrib.auth.backends.ModelBackend")
    admin.post("/admin/kms/kmskey/", {"action": "disable", "_selected_action": key.pk})
    assert not KmsKey.objects.get(name=name).enabled
    for page in (
        admin.get(f"/admin/kms/kmskey/{key.pk}/change/"),
        operator.get(f"kms-keys/{name}"),
    ):
        assert (name in page.text, key.versions[0][1] in page.text) == (True, False)


def test_a_rewrap_does_not_finish_while_a_row_is_lost(bucket):
    key = new_key()
    run_json("kms", "rotate", key)
    count = "INSERT INTO usage_delta SELECT id, 0, 0, %s FROM bucket WHERE name = %s"
    statements.changed(count, 1, bucket)
    try:
        with pytest.raises(NotYet, match="fewer versions"):
            perform(rewrap, key)
    finally:
        statements.changed(count, -1, bucket)

    assert KmsKey.objects.get(name=key).rewrapping
