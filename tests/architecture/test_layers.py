"""What the import contracts in `.importlinter` cannot check themselves."""

import configparser
import subprocess
import sys

from tests.support.repository import PACKAGES, REPOSITORY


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
