"""What follows from the memory budget."""

from operator import attrgetter

import pytest

from objstore_core.base.config import SECTIONS, Config
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.memory_plan import Layout, shares
from objstore_core.base.settings.scaling import scaled_defaults
from objstore_site.processes import job_runtime
from objstore_site.processes.usable import refuse_unusable_settings

MIB = 1 << 20


def configured(limit, **others):
    given = {"memory_limit": limit, **others}
    return Config.from_env({f"OBJSTORE_{name.upper()}": str(text) for name, text in given.items()})


def test_a_large_host_has_the_declared_defaults():
    defaults = scaled_defaults(64 << 30, cores=32)
    assert (defaults.pop("s3.workers"), defaults.pop("database.shared_buffers")) == (16, 512 * MIB)
    for key, value in defaults.items():
        section, name = key.split(".")
        assert SECTIONS[section].__dataclass_fields__[name].default_factory() == value, key


def test_a_small_budget_lowers_the_defaults_however_many_cores_there_are():
    config = configured("512MiB", s3_workers="auto", database_shared_buffers="auto")
    for key, value in scaled_defaults(512 * MIB, cores=64).items():
        assert attrgetter(key)(config) == value, key
    assert (config.s3.workers, config.jobs.workers) == (1, 1)
    assert shares(config, Layout())["gateway"] == 144 * MIB


def test_a_tiny_host_runs_its_jobs_without_celery(tmp_path):
    assert job_runtime.choose(configured("512MiB", home=tmp_path)) == "threads"
    assert job_runtime.choose(configured("1GiB", home=tmp_path)) == "celery"


def test_explicit_settings_win():
    config = configured("512MiB", jobs_workers=5, s3_workers=8, coding_inline_from="never")
    refuse_unusable_settings(config)
    assert (config.jobs.workers, config.s3.workers) == (5, 8)
    assert shares(config, Layout())["gateway"] == 48 * MIB


@pytest.mark.parametrize("limit", ["512", "lots"])
def test_an_unusable_budget_is_refused(limit):
    with pytest.raises(ConfigurationError, match="OBJSTORE_MEMORY_LIMIT"):
        configured(limit)


@pytest.mark.parametrize("gib", [1, 2, 7, 64])
def test_all_roles_together_take_less_than_half_of_the_budget(gib):
    config = configured(f"{gib}GiB", s3_workers=2, swift_port=1, sftp_port=2)
    found = shares(config, Layout(role="cell", nodes=3, job_processes=2))
    counts = {"gateway": 2, "swift": 1, "sftp": 1, "cell": 1, "console": 1, "node": 3, "worker": 2}
    assert sum(found[role] * count for role, count in counts.items()) < config.memory.limit / 2


def test_roles_that_are_off_or_elsewhere_take_nothing():
    config = configured("1GiB")
    assert shares(config, Layout()).keys() == {"gateway", "worker", "console", "node"}
    assert shares(config, Layout(role="node", nodes=3, is_alone=True)) == {"node": 384 * MIB}
