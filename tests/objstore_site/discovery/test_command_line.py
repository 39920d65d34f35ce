"""The URLs and the secret of `objstore server`."""

from dataclasses import replace
from pathlib import Path

import pytest

from objstore_core.base.config import config
from objstore_site.discovery import addresses
from objstore_site.server.listed_hosts import parse, secret_of
from objstore_site.system.complaint import Complaint


def test_pools_and_single_urls_give_each_host_its_directories():
    found = parse(["https://Host{09...10}.lan:9443/d{1...2}/", "https://[fd00::1]/my%20disk"])

    assert found.ports == {"host09.lan": 9443, "host10.lan": 9443, "fd00::1": None}
    assert found.directories["host10.lan"] == [Path("/d1"), Path("/d2")]
    assert found.directories["fd00::1"] == [Path("/my disk")]
    assert found.use_tls


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("http://h{1..4}/d", "range"),
        ("http://h{1...300}/d", "at most 256 hosts"),
        ("http://h{1...200}/d{1...200}", "at most"),
        ("http://h:900{1...4}/d", "several ports"),
        ("http://h1/d https://h2/d", "either"),
        ("http://h1/d http://h1/d/", "twice"),
        *((url, "not a URL") for url in ("http://h/d /d", "http://h", "http://h/..", "s3://h/d")),
        *((url, "not a URL") for url in ("http://h:x/d", "http://0.0.0.0/d", "http://h/d%00")),
        ("http://user:password@h/d", "^'h/d' is not"),
    ],
)
def test_bad_urls_are_refused(line, message):
    with pytest.raises(Complaint, match=message):
        parse(line.split())


def secret(**settings):
    return secret_of(replace(config(), cluster=replace(config().cluster, **settings)))


@pytest.mark.parametrize(
    "weak", ["", "minioadmin", "11-letters.", "minio-secret-key-change-me", "change-me-now"]
)
def test_a_weak_root_password_needs_a_separate_secret(weak):
    with pytest.raises(Complaint, match="MINIO_ROOT_PASSWORD"):
        secret(secret_key=weak)
    assert secret(secret_key=weak, secret="twelve-chars") == "twelve-chars"


def test_a_secret_file_is_read_as_editors_save_it_and_never_ignored(tmp_path):
    (file := tmp_path / "secret").write_bytes(b"\xef\xbb\xbftwelve-chars\r\n")
    assert secret(secret_file=file) == "twelve-chars"

    for content in (b"", b"\xff" * 32, b"x" * 5000):
        file.write_bytes(content)
        with pytest.raises(Complaint):
            secret(secret_file=file, secret_key="a long root password")


def test_a_host_finds_itself():
    assert addresses.find_own(["192.0.2.1", "127.0.0.2"], "") == "127.0.0.2"
    assert addresses.find_own(["127.0.0.2", "127.0.0.3"], "127.0.0.3") == "127.0.0.3"
    with pytest.raises(Complaint, match="--address"):
        addresses.find_own(["127.0.0.2", "127.0.0.3"], "")
    with pytest.raises(Complaint, match="None of"):
        addresses.find_own(["192.0.2.1"], "")
