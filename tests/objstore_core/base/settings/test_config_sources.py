"""Settings as people type them: in variables, in a YAML file and as flags."""

import os
from operator import attrgetter
from pathlib import Path

import pytest

from objstore_core.base.config import Config, config, environment, override, settings
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.settings.flags import consume_flags
from objstore_core.base.settings.sources import EMPTY_IS_A_VALUE

DEFAULTS = Config.from_env({})


@pytest.mark.parametrize(
    ("key", "spellings", "expected"),
    [
        ("caches.bodies", ["8MB", "8mb", "8Mi", "8M", "8 MiB\r", "8388608", "8388608B"], 8 << 20),
        ("caches.bodies", ["1.5GiB"], 3 << 29),
        ("s3.idle_timeout_s", ["90", "9e1", "90s", "1.5m", "1m 30s", "90 Seconds", "90000ms"], 90),
        ("s3.max_skew_s", ["15m", "0.25h"], 900),
        ("jobs.keep_days", ["14", "14d", "2 weeks"], 14),
        ("jobs.trash_fraction", ["0.1", "10%"], 0.1),
        ("logs.level", ["warn", "WARN", "Warning"], "warning"),
        ("s3.workers", ["Auto"], DEFAULTS.s3.workers),
        ("coding.default_policy", ["EC-4-2"], "ec-4-2"),
        ("console.url", ["https://example.org/"], "https://example.org"),
        ("home", ["/srv/store ", " /srv/store\r"], Path("/srv/store")),
        ("nodes.descriptors", [""], False),
        ("s3.domains", [""], ()),
    ],
)
def test_usual_spellings_are_understood(key, spellings, expected):
    (name,) = (one.env for one in settings() if one.key == key)

    assert {attrgetter(key)(Config.from_env({name: text})) for text in spellings} == {expected}


def test_an_empty_variable_is_unset():
    found = Config.from_env({one.env: " " for one in settings() if one.env not in EMPTY_IS_A_VALUE})

    assert (found, found.explicit) == (DEFAULTS, set())


def test_a_store_created_under_a_name_with_whitespace_is_still_found(tmp_path):
    (tmp_path / "store\r" / "keys").mkdir(parents=True)

    assert Config.from_env({"OBJSTORE_HOME": f"{tmp_path}/store\r"}).home.name == "store\r"


@pytest.mark.parametrize("service", ["OBJSTORE", "OBJSTORE_S3", "OBJSTORE_NODE", "OBJSTORE_DB_1"])
def test_kubernetes_service_variables_are_ignored(service):
    injected = {
        "SERVICE_HOST": "192.0.2.1",
        "SERVICE_PORT": "80",
        "SERVICE_PORT_HTTP": "80",
        "PORT": "tcp://192.0.2.1:80",
        "PORT_80_TCP": "tcp://192.0.2.1:80",
        "PORT_80_TCP_ADDR": "192.0.2.1",
        "PORT_80_TCP_PORT": "80",
        "PORT_80_TCP_PROTO": "tcp",
    }

    assert Config.from_env({f"{service}_{k}": v for k, v in injected.items()}) == DEFAULTS


@pytest.fixture
def file(tmp_path):
    return tmp_path / "objstore.yaml"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_file_is_read_as_typed(file, encoding):
    file.write_text(
        "---\nhome: däta\nS3:\n  access-log: no\n  domains: [a, b]\n  port:\njobs:\n"
        "cluster.admin_password: 007\n",
        encoding=encoding,
        newline="\r\n",
    )

    found = Config.from_env({"OBJSTORE_CONFIG": str(file)})

    assert (found.home, found.cluster.admin_password) == (file.parent / "däta", "007")
    assert (found.s3.access_log, found.s3.domains, found.s3.port) == (False, ("a", "b"), 9000)


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (b"s3:\n  prot: 1", "line 2: s3.prot: no such setting .did you mean s3.port"),
        (b"s3:\n  port: many", "line 2: s3.port='many'"),
        (b"s3:\n  port: 1\n  port: 2", "line 3: s3.port is set twice"),
        (b"s3:\n\tport: 1", "line 2: .*not tabs"),
        (b"home:\xc2\xa0a\ns3:", "no-break spaces"),
        (b"s3: 1", "is a section"),
        (b"s3.port: [1]", "not a list"),
        (b"- a", "name: value"),
        (b"cluster.admin_password: !hunter2", "quote a value"),
        (b"cluster.admin_password: 'hunter2", "line 1"),
        (b'home: "a\\0"', "plain text"),
        (b"home: d\xe4ta", "UTF-8"),
        pytest.param(b"[" * 60_000, "deeper than 3", id="deep"),
        pytest.param(b"#" * 70_000, "larger than 64 KiB", id="large"),
    ],
)
def test_a_bad_file_is_refused_with_the_cause(file, content, message):
    file.write_bytes(content)

    with pytest.raises(ConfigurationError, match=message) as caught:
        Config.from_env({"OBJSTORE_CONFIG": str(file)})

    assert "hunter2" not in str(caught.value)


def test_flags_beat_variables_beat_the_file_and_children_agree(file, monkeypatch):
    file.write_text("s3: {port: 1, inflight: 1, backlog: 1}")
    flags = ["--config", file.name, "--s3-port=3", "--set", "nodes.key_file=node.key"]
    env = {"OBJSTORE_S3_PORT": "2", "OBJSTORE_S3_INFLIGHT": "2", "OBJSTORE_S3_BACKLOG": ""}
    with override(), monkeypatch.context() as patch:
        patch.setattr(os, "environ", env)
        patch.chdir(file.parent)
        rest = consume_flags(["bucket", *flags, "list", "--json"])
        found, inherited = config(), environment()
    file.unlink()

    assert rest == ["bucket", "list", "--json"]
    assert (found.s3.port, found.s3.inflight, found.s3.backlog) == (3, 2, 1)
    child = Config.from_env(inherited)
    assert (child.s3, child.nodes.key_file) == (found.s3, file.parent / "node.key")


@pytest.mark.parametrize(
    ("flag", "message"),
    [
        ("--s3-port=x", "--s3-port='x'"),
        ("--set=s3.port", "KEY=VALUE"),
        ("--set=s3.prot=1", "no such setting"),
        ("--config=/nonexistent", "cannot be read"),
    ],
)
def test_a_bad_flag_is_named(flag, message):
    with pytest.raises(ConfigurationError, match=message):
        consume_flags([flag])
