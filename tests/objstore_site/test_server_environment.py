"""`objstore server` among other programs' variables, files and ports."""

import os
import shutil
import socket
import subprocess
from contextlib import ExitStack
from pathlib import Path
from unittest.mock import patch

import psycopg
import pytest

from objstore_core.base.config import Config, config, override
from objstore_site.command_line import shared_environment
from objstore_site.home import ballast, record
from objstore_site.home.directory import Home
from objstore_site.home.drives import node_count
from objstore_site.management.commands import rebuild
from objstore_site.processes import ports
from objstore_site.server import command, container, flags, free_ports
from objstore_site.supervision.terminal import Terminal
from objstore_site.system.complaint import Complaint
from storage_nodes.cluster.registration import register_node
from tests.support.local_store import free_ports as unused_ports

URL = "postgresql://app@/app?host=/nonexistent"
FOREIGN = {
    "DATABASE_URL": URL,
    "REDIS_URL": "unix:///nonexistent",
    "PGPORT": "6543",
    "CELERY_BROKER_URL": "memory://",
    "BROKER_URL": "memory://",
    "DJANGO_SETTINGS_MODULE": "app.settings",
}


@pytest.fixture
def data(tmp_path):
    return tmp_path / "data"


@pytest.fixture
def start(data, tmp_path, monkeypatch):
    """Does what comes before the runner, with only these variables; returns the configuration."""

    def start(*argv, directory=data, **variables):
        os.environ.clear()
        os.environ.update(variables, HOME=str(tmp_path))
        command.configure([*argv, str(directory)], dict(os.environ), Terminal())
        return config()

    probe = ports.why_not
    monkeypatch.setattr(ports, "why_not", lambda host, port: probe("127.0.0.1", port))
    monkeypatch.setattr(ballast, "SIZE_BYTES", 4096)
    monkeypatch.setattr(command, "_MINIO_IMAGE_HOME", tmp_path)
    with patch.dict(os.environ), override(), ExitStack() as claims:
        monkeypatch.setattr(free_ports, "_claims", claims)
        yield start


def make(top, *names):
    for name in names:
        (top / name).parent.mkdir(parents=True, exist_ok=True)
        (top / name).mkdir() if name.endswith("/") else (top / name).touch()


def test_a_new_store_ignores_an_applications_variables_at_every_start(start, data, capsys):
    for _ in range(2):
        found = start(**FOREIGN, APP_SECRET="for apply")
        assert (found.database.url, found.redis.url) == ("", "")
        assert os.environ.keys() & {*FOREIGN, "APP_SECRET"} == {"APP_SECRET"}
        assert "DATABASE_URL is ignored" in capsys.readouterr().err
        make(data, "keys/node.key")


def test_prefixed_variables_apply_and_reach_child_processes(start):
    start(**FOREIGN, OBJSTORE_DATABASE_URL="postgresql:///ours", OBJSTORE_ENV_PGPORT="7")
    shared_environment.prepare_command(["status"])
    assert Config.from_env(os.environ).database.url == "postgresql:///ours"
    assert os.environ["PGPORT"] == "7"


@pytest.mark.parametrize(("home", "expected"), [("data", None), ("other", URL)])
def test_other_commands_ignore_them_only_on_such_a_home(start, tmp_path, home, expected):
    start()
    with patch.dict(os.environ, FOREIGN, clear=True):
        shared_environment.prepare_command(["migrate", "--home", str(tmp_path / home)])
        assert os.environ.get("DATABASE_URL") == expected


def test_the_first_version_of_the_marker_is_read(start, data):
    make(data, "keys/node.key")
    shutil.copy(Path(__file__).parents[1] / "golden/objstore-server-1.json", data / record.FILE)
    found = start(**FOREIGN)
    assert (found.database.url, found.cluster.default_buckets) == ("", "logs,photos")


def test_a_recovery_passes_the_embedded_database_to_its_child(start, data, capfd):
    start()
    with (
        patch.dict(os.environ, OBJSTORE_HOME=str(data), clear=True),
        patch("sys.argv", ["objstore", "diffsettings"]),  # in the image, the first is not a file
        patch.object(rebuild.LocalServers, "of") as servers,
    ):
        servers().addresses().database_url = "postgresql:///recovered?host=/nonexistent"
        rebuild.run_beside_own_database(Home(data))
    assert "recovered" in capfd.readouterr().out


@pytest.mark.parametrize("sign", ["keys/node.key", "credentials.json"])
def test_an_earlier_store_keeps_its_external_database(start, data, sign):
    make(data, "run/runner.lock", sign)
    assert start(**FOREIGN).database.url == URL
    assert os.environ["PGPORT"] == "6543"
    assert not (data / record.FILE).exists()


def test_a_start_without_the_keys_does_not_detach_drives_from_their_database(start, data, tmp_path):
    make(data, "objstore-drive/objstore.json")
    start("--home", str(tmp_path / "home"), **FOREIGN)
    make(tmp_path, "home/keys/node.key")
    assert start("--home", str(tmp_path / "home"), **FOREIGN).database.url == URL


def test_an_earlier_embedded_database_yields_only_to_a_stores(database, start, data, tmp_path):
    register_node(
        zone="a", name="a", address="http://127.0.0.1:1", socket=None, drives=[tmp_path / "drive"]
    )
    make(data, "keys/node.key", "postgresql/PG_VERSION")
    with pytest.raises(Complaint, match="cannot be checked"):
        start(DATABASE_URL=URL)
    assert start(DATABASE_URL=database).database.url == database
    without_tables = psycopg.conninfo.make_conninfo(database, dbname="postgres")
    assert start(DATABASE_URL=without_tables).database.url == ""


def test_service_links_of_kubernetes_are_not_minios_variables(start, capsys):
    start(MINIO_PORT="tcp://127.0.0.1:9000", MINIO_KMS_SERVICE_HOST="127.0.0.1")
    assert "no effect" not in capsys.readouterr().err


def test_empty_directories_become_buckets_and_the_rest_is_left_alone(start, data, capsys):
    make(data, "photos/", "git/.gitkeep", "deep/er/", "lost+found/", ".snapshot/", "README")
    make(data, "No_Bucket/", "site/index.html")
    found = start(MINIO_DEFAULT_BUCKETS="photos:download; extra")
    assert found.cluster.default_buckets == "photos:download,extra,deep,git"
    assert f"{data}/No_Bucket, {data}/site." in capsys.readouterr().err
    assert (data / "site/index.html").exists()


def test_a_directory_named_like_ours_is_a_bucket_even_if_the_first_start_fails(start, data):
    make(data, "logs/", "keys/")
    assert start().cluster.default_buckets == "keys,logs"
    make(data, "logs/prepare.log", "tmp/")
    assert start().cluster.default_buckets == "keys,logs"
    make(data, "run/console-address.json", "later/")
    assert start().cluster.default_buckets == "later"


@pytest.mark.parametrize(
    ("name", "reason"),
    [
        ("tmp/thesis.txt", "needs that name"),
        ("postgresql.new/PG_VERSION", "needs that name"),
        ("credentials.json", "needs that name"),
        ("photos/2024/a.jpg/xl.meta", "MinIO's data"),
        ("disk1/.minio.sys/", "MinIO's data"),
        ("objstore.json", "belongs to a store"),
    ],
)
def test_data_that_would_be_harmed_or_hidden_is_refused_untouched(start, data, name, reason):
    make(data, name)
    before = set(data.rglob("*"))
    with pytest.raises(Complaint, match=reason):
        start()
    assert set(data.rglob("*")) == before


def test_a_home_does_not_become_one_of_several_drives(start, tmp_path):
    start()
    with pytest.raises(Complaint, match="belongs to a store"):
        start(str(tmp_path / "second"))


@pytest.mark.parametrize("name", ["a{b}", "space ", "$home"])
def test_child_processes_read_the_same_paths_and_password(start, tmp_path, name):
    home = tmp_path / name
    start(
        f"--apply={home}/a", directory=home, MINIO_ROOT_USER="ann", MINIO_ROOT_PASSWORD="my$home123"
    )
    child = Config.from_env(os.environ)
    assert (child.home, child.cluster.apply, child.cluster.secret_key) == (
        home,
        home / "a",
        "my$home123",
    )


def test_a_relative_file_to_apply_is_passed_on_as_an_absolute_path(start, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    start("--apply", "store.yaml")
    assert os.environ["OBJSTORE_APPLY"] == str(tmp_path / "store.yaml")


def test_flags_are_taken_in_gos_spellings_and_named_if_they_do_nothing(start, capsys):
    options = [f"--{name}=1" for name in flags.OPTIONS_WITHOUT_EFFECT]
    addresses = ("-address", "127.0.0.1:7", "-console-address=127.0.0.1:8")
    found = start("--quiet=true", "-compat", *options, *addresses)
    assert (found.s3.port, found.console.port) == (7, 8)
    assert "These flags have no effect: --quiet, --compat, --ftp" in capsys.readouterr().err
    with pytest.raises(Complaint, match="every interface"):
        start("--interface", "eth1")


def test_only_a_directory_without_files_turns_tls_off(start, tmp_path, capsys):
    assert start("-S", str(tmp_path / "certs")).tls.cert_file is None
    assert "TLS is off" in capsys.readouterr().err
    make(tmp_path, "certs/tls.crt")
    with pytest.raises(Complaint, match="TLS needs"):
        start("-C", str(tmp_path))


def test_a_broken_link_to_the_certificates_does_not_turn_tls_off(start, tmp_path):
    (tmp_path / "certs").symlink_to("unmounted")
    with pytest.raises(Complaint, match="TLS needs"):
        start("-S", str(tmp_path / "certs"))


def test_the_image_finds_its_users_certificate_when_root_starts_it(start, data, tmp_path):
    make(tmp_path, "user/.minio/certs/public.crt", "user/.minio/certs/private.key")
    with (
        patch.dict(os.environ, HOME="/root", clear=True),
        patch("sys.argv", ["container", "minio", "server", str(data)]),
        patch.multiple(container, IMAGE_HOME=tmp_path / "user", _enter_volume=None),
        patch.object(command.local, "main", return_value=0),
    ):
        assert container.main() == 0
    assert config().tls.cert_file == tmp_path / "user/.minio/certs/public.crt"


@pytest.mark.parametrize(("verb", "calls"), [("convert --yes", 1), ("convert", 0)])
def test_the_image_hands_over_minios_folders_with_flags_before_the_verb(tmp_path, verb, calls):
    with (
        patch.dict(os.environ),
        patch("sys.argv", ["", "objstore", "--home", str(tmp_path), "volume", *verb.split()]),
        patch("os.geteuid", return_value=0),
        patch.object(container, "container_user") as user,
        patch.object(container.cli, "main"),
    ):
        container.main()
    assert user.hand_over_minio.call_count == calls


def test_config_takes_minios_file_and_ours(start, tmp_path):
    file = tmp_path / "config.yaml"
    file.write_text(
        "version: v2\naddress: ':7'\nrootUser: ann\nrootPassword: 00123456\n"
        f"pools:\n- args: ['{tmp_path}/d{{1...2}}']\n"
    )
    found = start("--config", str(file))
    assert (found.s3.port, found.cluster.secret_key) == (7, "00123456")
    assert found.home == tmp_path / "d1/objstore-home"
    file.write_text("s3: {port: 8}\ndatabase: {url: 'postgresql:///ours'}")
    found = start("--config", str(file), **FOREIGN)
    assert (found.s3.port, found.database.url) == (8, "postgresql:///ours")


@pytest.mark.parametrize(
    ("address", "both"), [(":7", True), ("[::]:7", True), ("0.0.0.0:7", False)]
)
def test_an_address_without_a_host_means_both_families(start, address, both):
    found = start("--address", address).s3
    assert (found.host, found.dual_stack) == ("0.0.0.0", both)


def test_settings_from_a_pipe_apply(start):
    with subprocess.Popen(["echo", "s3: {port: 8}"], stdout=subprocess.PIPE) as writer:
        assert start("--config", f"/dev/fd/{writer.stdout.fileno()}").s3.port == 8


def test_minios_defaults_yield_to_variables(start, capsys):
    found = start().s3
    assert (found.default_cors_origins, found.empty_put_without_length) == (("*",), True)
    assert "allow any origin" in capsys.readouterr().out
    assert start(MINIO_API_CORS_ALLOW_ORIGIN="a,b").s3.default_cors_origins == ("a", "b")


def test_servers_that_have_not_bound_their_ports_yet_get_different_ones(start):
    both = [start("--address", f":{port}") for port in (9001, 7)]
    used = [port for one in both for _, _, port in ports.ports(one)]
    assert len(set(used)) == len(used) == 12


def test_a_taken_port_is_avoided_unless_it_was_named(start, monkeypatch):
    taken, *others = unused_ports(12)
    monkeypatch.setattr(free_ports, "_SPARE", [taken, *others])
    with socket.create_server(("127.0.0.1", taken)):
        assert start("--console-address", ":0").console.port == others[0]
        assert start("--console-address", f":{taken}").console.port == taken


def test_the_sftp_flags_become_settings(start, capsys, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    options = ("ssh-private-key=key", "disable-password-auth=true", "trusted-user-ca-key=ca")
    sftp = start("-sftp", "address=127.0.0.1:7", *(f"--sftp={one}" for one in options)).sftp
    assert (sftp.host, sftp.port, sftp.keys_only) == ("127.0.0.1", 7, True)
    assert sftp.host_key_file == tmp_path / "key"
    assert "no effect: --sftp=trusted-user-ca-key." in capsys.readouterr().err
    with pytest.raises(Complaint, match="KEY=VALUE"):
        start("--sftp=:8022")


@pytest.mark.parametrize(
    ("argv", "nodes"),
    [
        ([], 1),
        (["--default-policy=rep-1"], 1),
        (["--erasure-coding"], 3),
        (["--default-policy=ec-4-2"], 3),
        (["--set=cluster.nodes=2"], 2),
    ],
)
def test_a_new_store_has_one_drive_unless_more_are_asked_for(start, argv, nodes):
    assert node_count(start(*argv)) == nodes


def test_an_existing_store_keeps_its_drives(start, data):
    start("--erasure-coding")
    (data / "drives/node-1/drive-1").mkdir(parents=True)
    assert node_count(start()) == 3


@pytest.mark.parametrize("lost", ["one-drive.json", "drives/one-drive.json"])
def test_either_marker_keeps_the_one_drive(start, data, lost):
    start()
    golden = Path(__file__).parent.parent / "golden/one-drive-1.json"
    assert (data / lost).read_bytes() == golden.read_bytes()
    (data / "drives/node-1/drive-1").mkdir(parents=True)
    (data / lost).unlink()
    assert node_count(start()) == 1
