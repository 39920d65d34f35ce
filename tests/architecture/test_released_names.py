"""Import paths, logger names and app labels of earlier releases stay as they were."""

import ast
import os
import re
import shutil
import subprocess
import sys
from importlib import import_module

import pytest
from django.apps import apps
from django.conf import settings

import objstore_aliases
from tests.support.repository import PACKAGES, REPOSITORY, modules

GOLDEN = REPOSITORY / "tests" / "golden"
# A later release deleted these, and has nothing in their place.
DELETED = {
    "core.ring", "rest.rate_limits", "s3.controlling", "s3.existing", "s3.handlers.existing",
    "s3.handlers.expiration", "s3.ownership", "s3.permission",
}  # fmt: skip
IMPORT_ALL = """
import importlib, sys, django
django.setup()
for name in sys.argv[1:]:
    module = importlib.import_module(name)
    assert module.__spec__.name == module.__name__, name
    assert importlib.import_module(module.__name__) is module, name
    package, _, child = name.rpartition(".")
    assert not package or getattr(__import__(package, fromlist=[child]), child) is module, name
files = [getattr(one, "__file__", None) for one in set(sys.modules.values())]
twice = {one for one in files if one and one.startswith(ROOT) and files.count(one) > 1}
assert not {one for one in twice if "site-packages" not in one}, twice
"""


@pytest.fixture
def python(tmp_path):
    """Runs Python in a user's project, as if objstore were installed."""
    (tmp_path / "start").mkdir()
    start_file = REPOSITORY / "requirements" / "objstore_aliases.pth"
    (tmp_path / "start" / "sitecustomize.py").write_text(start_file.read_text())
    environment = os.environ | {
        "PYTHONPATH": f"{tmp_path / 'start'}:{REPOSITORY}",
        "DJANGO_SETTINGS_MODULE": "objstore_site.settings",
    }

    def run(*arguments):
        command = [sys.executable, *arguments]
        done = subprocess.run(
            command, cwd=tmp_path, env=environment, capture_output=True, text=True
        )
        assert done.returncode == 0, done.stderr
        return done.stdout

    return run


def write(path, text=""):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def test_every_released_path_gives_the_module_itself(python):
    released = set((GOLDEN / "released-modules.txt").read_text().split()) - DELETED

    python("-c", f"ROOT = {str(REPOSITORY)!r}\n{IMPORT_ALL}", *sorted(released))


@pytest.mark.parametrize(
    ("module", "output"),
    [("core.config_page", "OBJSTORE_S3_PORT"), ("core.errors", ""), ("objstore_events", None)],
)
def test_python_runs_a_module_by_its_old_path(python, module, output):
    if output is None:
        with pytest.raises(AssertionError, match="is a package and cannot be directly executed"):
            python("-m", module)
    else:
        assert output in python("-m", module)


@pytest.mark.parametrize("file", ["core.py", "core/__init__.py", "core/no/init/models.py"])
def test_a_users_own_code_keeps_its_name(python, tmp_path, file):
    write(tmp_path / file)
    code = """
import importlib, objstore_site.cli, core
print(core.__name__)
try:
    importlib.import_module("core.errors")
except ModuleNotFoundError as error:
    print(error.name)
"""

    assert python("-c", code).split() == ["core", "core.errors"]


def test_a_folder_without_source_does_not_hide_an_old_path(python, tmp_path):
    write(tmp_path / "core/__pycache__/errors.cpython-311.pyc")

    assert python("-c", "import core.errors as m; print(m.__name__)").split() == [
        "objstore_core.base.errors"
    ]


def test_an_old_path_does_not_lead_into_a_users_package(python, tmp_path):
    write(tmp_path / "objects/__init__.py", "raise SystemExit('foreign')")

    assert "objects.select" in python("-c", "import objstore_select as m; print(m.__name__)")


def test_a_module_that_never_existed_is_not_found(python):
    with pytest.raises(AssertionError, match=r"No module named 'core\.nothing'"):
        python("-c", "import core.nothing")


def test_every_forwarded_name_leads_to_its_target():
    for path, targets in objstore_aliases.FORWARDED.items():
        module = import_module(path)
        assert module.__name__ == path
        assert not hasattr(module, "never_released")
        for name, target in targets.items():
            owner, _, member = name.rpartition(".")
            expected = getattr(import_module(target), member)
            if owner:
                assert vars(getattr(module, owner))[member].__module__ == "objstore_aliases"
            else:
                assert name not in vars(module)
                assert getattr(module, name) is expected


def test_no_module_forwards_names_by_itself():
    assert [path for path in modules() if "\ndef __getattr__(" in path.read_text()] == []


@pytest.mark.parametrize("package", sorted(set(PACKAGES) - {"objstore_compat"}))
def test_any_package_installs_the_aliases_without_the_start_file(python, package):
    assert python("-S", "-c", f"import {package}, core; print(core.__name__)").split() == [
        "objstore_core.base"
    ]


@pytest.mark.parametrize("options", [[], ["-S"]], ids=["start-file", "no-start-file"])
def test_a_forwarded_name_imports_its_target_at_the_first_use(python, options):
    code = """
import sys, objstore_core.base.errors
print("objstore_compat" in sys.modules)
from core.errors import PermanentRedirect
print("objstore_compat" in sys.modules)
"""

    assert python(*options, "-c", code).split() == ["False", "True"]


@pytest.mark.parametrize(
    "packages", [["objects"], ["objects", "objstore_core"]], ids=["user", "earlier-release"]
)
def test_other_code_of_the_same_name_gets_no_forwarded_names(python, tmp_path, packages):
    for package in packages:
        write(tmp_path / package / "__init__.py")
    write(tmp_path / "objects/recent.py")
    code = "import objstore_core, objects.recent as m; print('__getattr__' in vars(m))"

    assert "objects.recent" in objstore_aliases.FORWARDED
    assert python("-c", code).split() == ["False"]


def test_the_project_imports_only_todays_paths():
    def is_old(name):
        parts = name.split(".")
        return any(".".join(parts[: n + 1]) in objstore_aliases.MOVED for n in range(len(parts)))

    found = []
    for folder in (*PACKAGES, "tests", "benchmarks"):
        for path in (REPOSITORY / folder).rglob("*.py"):
            if path.parent == GOLDEN:
                continue  # they run in earlier releases
            for node in ast.parse(path.read_text()).body:
                if isinstance(node, ast.Import | ast.ImportFrom):
                    package = f"{node.module}." if isinstance(node, ast.ImportFrom) else ""
                    found += [(path, one.name) for one in node.names if is_old(package + one.name)]

    assert found == []


def test_loggers_keep_their_released_names():
    names = set()
    for path in modules():
        own = ".".join(path.relative_to(REPOSITORY).with_suffix("").parts)
        calls = re.findall(r'getLogger\((?:__name__|"([\w.]+)")\)', path.read_text())
        names |= {name or own for name in calls}

    assert set((GOLDEN / "released-loggers.txt").read_text().split()) - names == set()


def test_apps_keep_their_released_labels():
    ours = {app.label for app in apps.get_app_configs() if app.name.split(".")[0] in PACKAGES}

    assert ours >= {
        "activity", "buckets", "cdn", "dashboard", "events", "jobs", "journal", "kms", "objects",
        "objstore_backup", "objstore_inventory", "objstore_namespace", "objstore_site",
        "replication", "storage_nodes", "tenants", "workers",
    }  # fmt: skip


def test_a_users_settings_may_list_the_apps_by_their_old_paths(python, tmp_path):
    old_path = {new: old for old, new in reversed(objstore_aliases.MOVED.items())}
    listed = [old_path.get(name, name) for name in settings.INSTALLED_APPS]
    own = f"from objstore_site.settings import *\nINSTALLED_APPS = {listed}"
    write(tmp_path / "own_settings.py", own)
    code = """
import os, django.apps
os.environ["DJANGO_SETTINGS_MODULE"] = "own_settings"
django.setup()
print(*(f"{app.label}={app.name}" for app in django.apps.apps.get_app_configs()))
"""

    assert {"dashboard", "kms", "objstore_events", "replication"} < set(listed)
    assert python("-c", code).split() == [
        f"{app.label}={app.name}" for app in apps.get_app_configs()
    ]


def test_python_starts_quietly_if_only_the_start_file_is_left(tmp_path):
    shutil.copy(REPOSITORY / "requirements" / "objstore_aliases.pth", tmp_path)
    command = [sys.executable, "-I", "-S", "-c", "import site; site.addsitedir('.')"]

    assert subprocess.check_output(command, cwd=tmp_path, stderr=subprocess.STDOUT) == b""
