"""Commands find the running store of their home."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

from objstore_core.base import config as configuration
from objstore_site.addresses import django_database
from objstore_site.running import Servers, reach_running_store, read_servers, write_servers

LEFT = Servers(database_url="postgresql://a@/b?host=/c", redis_url="unix:///d?db=3")


def test_what_a_runner_left_is_found(tmp_path: Path) -> None:
    (tmp_path / "run").mkdir()

    write_servers(tmp_path, LEFT)

    assert read_servers(tmp_path) == LEFT


def test_an_address_that_was_given_wins(tmp_path: Path) -> None:
    (tmp_path / "run").mkdir()
    write_servers(tmp_path, LEFT)
    current = configuration.config()
    given = replace(
        current,
        home=tmp_path,
        database=replace(current.database, url="postgresql://given"),
        redis=replace(current.redis, url=""),
    )

    with configuration.override(given):
        reach_running_store()
        reached = configuration.config()

    assert reached.database.url == "postgresql://given"
    assert reached.redis.url == LEFT.redis_url


def test_django_reads_a_unix_socket_url() -> None:
    database = replace(configuration.config().database, url=LEFT.database_url)

    entry = django_database(database)

    assert (entry["USER"], entry["NAME"], entry["HOST"]) == ("a", "b", "/c")


def test_the_server_ends_an_idle_transaction_of_django_as_well() -> None:
    url = "postgresql://a@c/b?options=-c%20work_mem%3D64MB"
    database = replace(configuration.config().database, url=url)

    assert django_database(database)["OPTIONS"]["options"].split(" -c ") == [
        "-c idle_in_transaction_session_timeout=60000",
        "work_mem=64MB",
        "synchronous_commit=on",
    ]


def test_a_cluster_resends_lost_jobs_sooner_unless_the_delay_is_set():
    name = "OBJSTORE_JOBS_SWEEP_AFTER_S"
    single = Servers(database_url="postgresql://", redis_url="redis://")
    clustered = replace(single, database_hosts_file="hosts")
    assert name not in single.failover_settings(SimpleNamespace(explicit=set()))
    assert clustered.failover_settings(SimpleNamespace(explicit=set()))[name] == "10"
    assert name not in clustered.failover_settings(SimpleNamespace(explicit={name}))
