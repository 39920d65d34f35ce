"""The image in the kinds of set-up that were written for MinIO's: `make image-test`."""

import io
import os
import shlex
import subprocess

import minio
import pytest
import requests
import yaml
from botocore.exceptions import BotoCoreError, ClientError

from tests.image.build import podman
from tests.image.container import Container
from tests.support.accounts import client_for
from tests.support.local_store import wait_for
from tests.support.repository import REPOSITORY

KEY = ("owner", "owners-password")
ROOT = {"MINIO_ROOT_USER": KEY[0], "MINIO_ROOT_PASSWORD": KEY[1]}
OLD_ROOT = {"MINIO_ACCESS_KEY": KEY[0], "MINIO_SECRET_KEY": KEY[1]}
URL = "http://127.0.0.1:9000"
CURL_LIVE = ("curl", "-f", "http://localhost:9000/minio/health/live")
PAGE = {"Origin": "http://localhost:3000"}
WITH_BUCKET = ROOT | {"MINIO_DEFAULT_BUCKETS": "files"}


def s3(url=URL, **options):
    return client_for(url, *KEY, signature_version="s3v4", **options)


def read(bucket="files", key="first"):
    return s3().get_object(Bucket=bucket, Key=key)["Body"].read()


def upload(bucket="files", client=None, **options):
    (client or s3()).put_object(Bucket=bucket, Key="first", Body=b"kept", **options)
    assert read(bucket) == b"kept"


def server(volume, command="server /data", *, at="/data", variables=ROOT, **options):
    return Container(shlex.split(command), volumes={at: volume}, variables=variables, **options)


def test_a_shell_makes_a_bucket_and_a_browser_uploads_for_the_region_auto(volume):
    script = "mkdir -p /data/files && minio server --address :9000 --console-address :9001 /data"
    with server(volume, f"-c '{script}'", entry=["sh"]) as container:
        container.wait_until_healthy()
        auto = minio.Minio("127.0.0.1:9000", *KEY, secure=False, region="auto")
        auto.put_object("files", "event", io.BytesIO(b"{}"), 2)
        answer = requests.put(auto.presigned_put_object("files", "first"), b"png", headers=PAGE)
        assert answer.headers["Access-Control-Allow-Origin"] in ("*", PAGE["Origin"])
        assert read() == b"png"
        assert container.main_process().uids() == (900, 900, 900)
        assert container.stop() == 0


def test_a_strict_script_makes_several_buckets_with_the_older_variables(volume):
    script = "mkdir -p /data/{chunks,logs} && \\\nminio server /data\n"
    variables = OLD_ROOT | {"MINIO_UPDATE": "off", "MINIO_PROMETHEUS_AUTH_TYPE": "public"}
    with server(volume, "", entry=["sh", "-euc", script], variables=variables) as container:
        container.wait_until_healthy(CURL_LIVE)
        upload("chunks", StorageClass="STANDARD")
        upload("logs", s3("http://[::1]:9000"))
        assert [one["Name"] for one in s3().list_buckets()["Buckets"]] == ["chunks", "logs"]


def test_the_applications_variables_reach_neither_the_store_nor_its_commands(volume):
    shared = ROOT | {
        "DATABASE_URL": "postgresql://app@127.0.0.1/app",
        "REDIS_URL": "redis://127.0.0.1/",
        "PGHOST": "127.0.0.1",
        "PGPORT": "6543",
        "PGUSER": "app",
        "DJANGO_SETTINGS_MODULE": "app.settings",
        "LANG": "de_DE.UTF-8",
    }
    command = "server /export --console-address :9090"
    with server(volume, command, at="/export", variables=shared) as container:
        container.wait_until_healthy()
        script = f"mc alias set s {URL} {shlex.join(KEY)}; mc mb s/files;"
        script += " mc anonymous set download s/files"
        assert container.execute("sh", "-ec", script).returncode == 0
        form = s3().generate_presigned_post("files", "first")
        assert requests.post(form["url"], form["fields"], files={"file": b"png"}, headers=PAGE).ok
        assert requests.get(f"{URL}/files/first").content == b"png"
        listed = container.execute("objstore", "bucket", "list")
        assert "files" in listed.stdout, listed.stderr


def test_a_script_runs_the_server_in_the_background_and_sets_it_up(volume):
    script = f"""
        mkdir -p /export/files
        minio server /export &
        mc ready local && mc alias set s {URL} {shlex.join(KEY)} && mc mb -p s/files || exit
        echo "set up" && wait
    """
    with server(volume, "", at="/export", entry=["sh", "-c", script]) as container:
        container.wait_for_line("set up\n")
        upload()


def test_minio_as_the_command_with_an_application_that_makes_its_bucket(volume):
    key = ("minioadmin", "minioadmin")
    variables = dict(zip(OLD_ROOT, key, strict=True))
    with server(volume, "minio server /vectors", at="/vectors", variables=variables) as container:
        container.wait_until_healthy(CURL_LIVE)
        client = minio.Minio("127.0.0.1:9000", *key, secure=False)
        assert not client.bucket_exists("files")
        client.make_bucket("files")
        client.put_object("files", "first", io.BytesIO(bytes(20 << 20)), 20 << 20)
        assert client.stat_object("files", "first").size == 20 << 20


def test_a_bind_mount_stays_its_owners_and_a_second_container_makes_the_bucket(volume):
    (volume / ".gitkeep").touch()
    os.chown(volume, 1000, 1000)
    script = f"mc alias set s http://minio:9000 {shlex.join(KEY)}; mc mb --ignore-existing s/files"
    with server(volume, "server --console-address :9001 /data") as container:
        container.wait_until_healthy()
        with Container([script], entry=["sh", "-ec"], volumes={}, variables={}) as second:
            assert second.wait() == 0
        upload()
    assert [(volume / name).stat().st_uid for name in (".", "keys", ".gitkeep")] == [1000, 1000, 0]


def test_a_nested_volume_and_a_console_on_another_port(volume):
    command = "minio server /data/nested --console-address :8900"
    with server(volume, command, at="/data/nested") as container:
        container.wait_until_healthy(CURL_LIVE)
        s3().create_bucket(Bucket="files")
        upload(ACL="private")
        container.wait_until_healthy(("curl", "-f", "http://[::1]:8900/admin/login/"))


def test_a_pod_without_an_account_or_tmp_is_killed_and_gets_another_uid(volume):
    script = "/usr/bin/docker-entrypoint.sh minio server /data/a,b -S /etc/minio/certs/"
    pod = {"entry": ["sh", "-ce", script], "has_tmp": False, "variables": WITH_BUCKET}
    for uid in (23456, 34567):
        subprocess.run(["chgrp", "-R", "2000", volume], check=True)
        subprocess.run(["chmod", "-R", "g+rwX", volume], check=True)
        with server(volume, "", user=(uid, 2000), **pod) as container:
            container.wait_until_healthy()
            s3().put_object(Bucket="files", Key=str(uid), Body=b"kept")
            assert read(key="23456") == b"kept"
            backup = container.execute("objstore", "backup", "create")
            assert backup.returncode == 0, backup.stderr
            assert "died" not in container.output()


def test_a_volume_that_root_copied_and_then_filled_starts_reads_and_deletes(volume):
    with server(volume, variables=WITH_BUCKET) as container:
        container.wait_until_healthy()
        upload()
        assert container.stop() == 0
    subprocess.run(["chown", "-R", "0:0", volume], check=True)
    subprocess.run(["chmod", "-R", "777", volume], check=True)
    subprocess.run(["cp", "/dev/zero", volume / "filler"], capture_output=True)
    assert os.statvfs(volume).f_bavail == 0
    with server(volume, variables=WITH_BUCKET) as container:
        container.wait_until_healthy()
        assert read() == b"kept"
        s3().delete_object(Bucket="files", Key="first")
        assert s3().list_objects_v2(Bucket="files")["KeyCount"] == 0
    assert (volume / "keys/master.key").stat().st_mode & 0o007 == 0


def test_uploads_that_fill_the_volume_leave_room_for_the_database(volume):
    def is_stored(key):
        try:
            return bool(s3().put_object(Bucket="files", Key=key, Body=bytes(16 << 20)))
        except ClientError, BotoCoreError:
            return False

    with server(volume, variables=WITH_BUCKET) as container:
        container.wait_until_healthy()
        stored = next(count for count in range(64) if not is_stored(str(count)))
        assert stored >= 20
        assert len(read(key="0")) == 16 << 20
        s3().delete_object(Bucket="files", Key="0")
        assert "died" not in container.output()


def test_several_drives_with_secrets_that_only_root_can_read(volume, tmp_path):
    (secrets := tmp_path / "secrets").mkdir(mode=0o700)
    (secrets / "env").write_text("".join(f"{name}={text}\n" for name, text in ROOT.items()))
    request = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=localhost"
    subprocess.run(
        [*request.split(), "-keyout", "private.key", "-out", "public.crt"], cwd=secrets, check=True
    )
    with Container(
        ["server", "/data/{1...4}", "--certs-dir", "/secrets"],
        volumes={"/data": volume, "/secrets": secrets},
        variables={"MINIO_CONFIG_ENV_FILE": "/secrets/env"},
    ) as container:
        check = "curl -f --cacert /secrets/public.crt https://localhost:9000/minio/health/ready"
        container.wait_until_healthy(check.split())
    assert (secrets / "private.key").stat().st_uid == 0


def test_two_servers_that_start_together_name_only_their_address(volume):
    first = server(volume, "server /data/1", variables=WITH_BUCKET)
    with first, server(volume, "server /data/2 --address :9500") as second:
        first.wait_for_line("objstore is ready")
        second.wait_for_line("objstore is ready")
        upload()
        assert s3("http://127.0.0.1:9500").list_buckets()["Buckets"] == []
        assert "died" not in first.output() + second.output()


def test_a_user_who_cannot_write_to_the_volume_is_told_so(volume):
    with server(volume, user=(23456, 23456)) as container:
        assert container.wait() == 1
        assert "User 23456 cannot write to /data" in container.output()


def test_minios_data_keeps_its_owner(volume):
    (volume / ".minio.sys").mkdir()
    with server(volume) as container:
        assert container.wait() == 1
    assert (os.listdir(volume), volume.stat().st_uid) == ([".minio.sys"], 0)


@pytest.mark.parametrize("way", ["compose", "helm", "root"])
def test_a_single_role_runs_as_the_images_user(volume, way):
    compose = yaml.safe_load((REPOSITORY / "docker-compose.yml").read_text())
    command, options = shlex.join(compose["services"]["metrics"]["command"]), {}
    if way != "root":
        os.chown(volume, 900, 900)
        options["user"] = (900, 900)
    if way == "helm":
        command, options["entry"] = "metrics", ["objstore", "serve"]
    with server(volume, command, at="/var/lib/objstore", **options) as container:
        wait_for((volume / "run/roles/metrics").exists, "the role", tail=container.output)
        check = ("curl", "-f", "http://127.0.0.1:9091/health")
        wait_for(lambda: container.execute(*check).returncode == 0, "the metrics port")
        assert container.main_process().uids() == (900, 900, 900)


def test_the_standard_library_and_the_packages_have_bytecode():
    packages = (
        "/opt/python/lib/*/asyncio",
        "/opt/objstore/.venv/lib/*/site-packages/objstore_site",
    )
    script = "; ".join(f"ls {package}/__pycache__/__init__.*.pyc" for package in packages)
    with Container([script], entry=["sh", "-ec"], volumes={}, variables={}) as container:
        assert container.wait() == 0


def test_a_named_volume_survives_a_kill_and_an_export_into_another(named_volumes, tmp_path):
    original, copy = named_volumes
    with server(original, variables=WITH_BUCKET) as container:
        container.wait_until_healthy()
        upload(ServerSideEncryption="AES256")
        container.kill_and_start()
        container.wait_until_healthy()
        assert read() == b"kept"
        assert container.stop() == 0
    podman("volume", "export", "--output", tmp_path / "volume.tar", original)
    podman("volume", "import", copy, tmp_path / "volume.tar")
    with server(copy) as container:
        container.wait_until_healthy()
        assert read() == b"kept"
        upload()
