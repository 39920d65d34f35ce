"""Both images are small, and what is left in them works: `make image-test`."""

import json
import re

import paramiko
import pyarrow as pa
import pytest
import requests
from botocore.exceptions import ClientError
from pyiceberg.catalog import load_catalog

from tests.image.build import BASE, IMAGE, SLIM, common_options
from tests.image.check_image import KEY, URL, WITH_BUCKET, read, s3, server, upload
from tests.image.container import Container, inspect, output_of
from tests.image.uploads import Uploads, wait_for_page

CONSOLE = "http://127.0.0.1:9001"
BOTH = pytest.mark.parametrize("image", [IMAGE, SLIM], ids=["full", "slim"])
# A wheel's own libraries are checked through the modules that load them.
# conda-forge ships the unused extension xml2 without its libxslt.
LIST_LIBRARIES = """
find .venv/servers/bin .venv/servers/lib/*.so* -type f -not -name pgxml.so -exec ldd {} + 2>&1
find .venv/lib -name '*.so' -not -path '*.libs/*' -exec ldd {} + 2>&1
"""
# The image has one major version, to which pg_upgrade can also upgrade.
UPGRADE = """
from pathlib import Path
from objstore_site.local import postgres_upgrade, programs
data, sockets, log = map(Path, ("/data/postgresql", "/tmp/sockets", "/tmp/log"))
postgres_upgrade.build(data, programs.POSTGRESQL, sockets, log, print)
"""
MAKE_THUMBNAILS = """
from io import BytesIO
from PIL import Image
from objstore_api.dashboard.thumbnailer import FORMATS, thumbnail
for name in FORMATS:
    Image.new("RGB", (200, 200)).save(file := BytesIO(), name)
    print(Image.open(BytesIO(thumbnail(file.getvalue(), embedded=False))).width)
"""
LOAD_APPRISE = "import apprise; print(apprise.Apprise.instantiate('json://localhost').service_name)"
CALL_S3 = f"""
import boto3
s3 = boto3.Session(*{KEY}).resource("s3", endpoint_url="{URL}")
print(*(one.key for one in s3.Bucket("files").objects.all()))
"""


def run(image, *command, volume=None):
    mounts = [f"--volume={volume}:/data"] if volume else []
    return output_of("run", "--rm", *common_options(), *mounts, image, *command)


def select_parquet(key):
    answer = s3().select_object_content(
        Bucket="files",
        Key=key,
        Expression="SELECT SUM(id) FROM S3Object",
        ExpressionType="SQL",
        InputSerialization={"Parquet": {}},
        OutputSerialization={"CSV": {}},
    )
    return b"".join(one["Records"]["Payload"] for one in answer["Payload"] if "Records" in one)


@pytest.mark.parametrize(("image", "limit_mb"), [(IMAGE, 700), (SLIM, 350)], ids=["full", "slim"])
def test_the_size_over_the_base(image, limit_mb):
    assert (inspect(image)["Size"] - inspect(BASE)["Size"]) / 1e6 <= limit_mb


@BOTH
def test_no_package_or_shared_library_is_missing(image):
    libraries = run(image, "sh", "-c", LIST_LIBRARIES)
    problems = run(image, "sh", "-c", "pip check || :").splitlines()

    assert "libpq.so" in libraries
    assert re.findall(r".*(?:not found|error while loading).*", libraries) == []
    removed = ["confluent-kafka", "py-rattler"] if image == SLIM else ["py-rattler"]
    assert sorted(re.sub(r"^objstore \S+ ", "", line) for line in problems) == [
        f"requires {name}, which is not installed." for name in removed
    ]


def test_pillow_and_apprise_work_without_their_pruned_files():
    assert run(SLIM, "python", "-c", MAKE_THUMBNAILS).split() == ["96"] * 5
    assert run(SLIM, "env", "LANG=de_DE.UTF-8", "python", "-c", LOAD_APPRISE) == "JSON\n"


@BOTH
def test_the_licences_are_those_that_the_manual_states(image):
    rows = [line.split("\t") for line in run(image, "cat", "/licenses/INDEX").splitlines()]
    declared = {row[0]: row[2] for row in rows if len(row) > 1}
    with_agpl = run(image, "grep", "-rl", "GNU AFFERO GENERAL PUBLIC LICENSE", "/licenses/conda")
    expected = {"conda/redis-server"} | ({"conda/minio-client"} if image == IMAGE else set())

    assert {name for name in declared if re.search("AGPL|SSPL", declared[name])} == expected
    assert set(re.findall(r"conda/[\w-]+", with_agpl)) == expected
    assert declared["python/objstore"] == "MIT"


def test_the_slim_image_serves_backs_up_restores_and_names_what_it_lacks(volume):
    """The full image is pruned by the same script."""
    with server(volume, variables=WITH_BUCKET, image=SLIM) as container:
        container.wait_for_line("objstore is ready")
        upload()
        assert output_of("exec", container.name, "python", "-c", CALL_S3) == "first\n"
        for page in ("/", "/admin/login/", "/api/v1/docs/"):
            assets = re.findall(r'"(/static/[^"]+)"', wait_for_page(CONSOLE + page))
            assert {requests.get(CONSOLE + asset).status_code for asset in assets} == {200}
        output_of("exec", container.name, "objstore", "backup", "create")

        with pytest.raises(ClientError, match=r"Parquet.*image"):
            select_parquet("first")
        for command in (
            "mc ready local",
            "objstore bucket set files --iceberg on",
            "objstore serve sftp --sftp-port 8022",
        ):
            refused = container.execute(*command.split())
            assert refused.returncode != 0
            assert "Use the full image" in refused.stderr
            assert "Traceback" not in refused.stderr
        etcd = "from objstore_site.embedded import programs; programs.etcd()"
        assert "full image" in container.execute("python", "-c", etcd).stderr
        assert container.stop() == 0

    assert "Upgrading the copy" in run(SLIM, "python", "-c", UPGRADE, volume=volume)
    restored = run(SLIM, "objstore", "--home=/data", "backup", "restore", volume=volume)
    assert "The data of every object was found." in restored
    with server(volume) as container:
        container.wait_until_healthy()
        assert read() == b"kept"


def test_the_full_image_has_iceberg_parquet_and_sftp(volume):
    with server(volume, "server /data --sftp-port 8022", variables=WITH_BUCKET) as container:
        container.wait_for_line("objstore is ready")
        output_of("exec", container.name, "objstore", "bucket", "set", "files", "--iceberg=on")
        files = {"s3.endpoint": URL, "s3.region": "us-east-1"}
        files |= {"s3.access-key-id": KEY[0], "s3.secret-access-key": KEY[1]}
        catalog = load_catalog(
            "image", uri=f"{URL}/_iceberg", warehouse="files", credential=":".join(KEY), **files
        )
        catalog.create_namespace("sales")
        rows = pa.table({"id": [1, 2]})
        table = catalog.create_table("sales.orders", rows.schema)
        table.append(rows)

        token = json.loads((volume / "credentials.json").read_text())["api_token"]
        wait_for_page(CONSOLE)
        preview = requests.get(
            f"{CONSOLE}/api/v1/buckets/files/iceberg/rows?path=sales/orders",
            headers={"Authorization": f"Bearer {token}"},
        )
        assert preview.json().get("rows") == [["1"], ["2"]], preview.text
        [task] = table.scan().plan_files()
        key = task.file.file_path.removeprefix("s3://files/")
        assert select_parquet(key) == b"3\n"
        with paramiko.Transport(("127.0.0.1", 8022)) as ssh:
            ssh.connect(username=KEY[0], password=KEY[1])
            assert ssh.open_sftp_client().open(f"/files/{key}").read() == read(key=key)


def test_three_hosts_from_the_full_image_become_highly_available(named_volumes):
    command = ["python", "-m", "objstore_site.local.cluster", "--home=/data"]
    volumes = {"/data": named_volumes[0]}
    with Container(command, volumes=volumes, variables={}, user=(900, 900)) as container:
        container.wait_for_line("has two standbys")
        key = json.loads(container.execute("cat", "/data/host1/home/credentials.json").stdout)
        uploads = Uploads("http://127.0.9.3:9000", key["access_key"], key["secret_key"])
        uploads.add("third host")
        uploads.verify()
