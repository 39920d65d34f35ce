"""What the import contracts in `.importlinter` cannot check themselves."""

import configparser
import re
import subprocess
import sys
from collections import Counter

from django.conf import settings

from objstore_core.django_helpers import interfaces
from tests.support.repository import PACKAGES, REPOSITORY, modules

ARCHITECTURE = (REPOSITORY / "ARCHITECTURE.md").read_text()
INTERFACES = [one for one in vars(interfaces).values() if isinstance(one, interfaces.Interface)]


def dotted(path):
    return ".".join(path.relative_to(REPOSITORY).with_suffix("").parts)


def test_the_node_daemon_runs_without_any_framework():
    code = "import sys, storage_nodes.node.__main__ as m; print(*sys.modules)"

    loaded = subprocess.run(
        [sys.executable, "-c", code], cwd=REPOSITORY, capture_output=True, text=True, check=True
    ).stdout.split()

    assert not {name.partition(".")[0] for name in loaded} & {"django", "celery", "rest_framework"}


def test_the_import_contract_watches_every_package():
    written = configparser.ConfigParser()
    written.read(REPOSITORY / ".importlinter")
    layers = written["importlinter:contract:layers"]["layers"].replace("|", " ")

    assert set(written["importlinter"]["root_packages"].split()) == set(PACKAGES)
    assert set(layers.split()) == set(PACKAGES)


def test_the_first_table_of_the_architecture_is_the_root_listing():
    table = re.search(r"(^\|.*\n)+", ARCHITECTURE, re.M)[0]
    listed = re.findall(r"^\| `([\w.]+)/`", table, re.M)
    others = ["benchmarks", "deploy", "docs", "examples", "requirements", "tests"]

    assert sorted(listed[: len(PACKAGES)]) == list(PACKAGES)
    assert sorted(listed[len(PACKAGES) :]) == others


def test_each_interface_is_documented_and_has_one_caller():
    callers = {
        (name, dotted(path))
        for path in modules()
        for name in re.findall(r"\binterfaces\.([A-Z_]+)", path.read_text())
    }

    assert callers == {(one.setting, one.caller) for one in INTERFACES}
    for one in INTERFACES:
        assert one.load() is not None
        row = rf"^\| `{one.setting}` \| `{one.caller}` \|.*`{getattr(settings, one.setting)}`"
        assert re.search(row, ARCHITECTURE, re.M), one.setting


def test_no_other_setting_names_code_to_import():
    loaders = [
        dotted(path)
        for path in modules()
        if re.search(r"import_(module|string)\(settings\.", path.read_text())
    ]

    assert loaders == []


def test_each_command_exists_once():
    commands = [path for path in modules() if path.parent.match("management/commands")]
    counts = Counter(path.stem for path in commands if path.stem != "__init__")

    assert [name for name, count in counts.items() if count > 1] == []
