"""Django's destructive commands are refused once a store has data."""

import subprocess
import sys

import pytest
from django.core.management import CommandError
from django.db.migrations.recorder import MigrationRecorder

from objstore_core.tenants import accounts
from objstore_core.tenants.models import Tenant
from tests.support.commands import run
from tests.support.repository import REPOSITORY


@pytest.fixture
def tenant(database):
    return accounts.create_tenant("kept").tenant


@pytest.mark.parametrize(
    "words",
    [
        "flush --noinput",
        "loaddata rows.json",
        "migrate sessions zero",
        "migrate auth 0011",
        "migrate --fake",
        "migrate --fake-initial",
        "migrate buckets --prune --plan",
    ],
)
def test_a_destructive_command_changes_nothing(tenant, words):
    applied = MigrationRecorder.Migration.objects.count()

    with pytest.raises(CommandError, match="Refused: this store has data"):
        run(*words.split())

    assert Tenant.objects.filter(pk=tenant.id).exists()
    assert MigrationRecorder.Migration.objects.count() == applied


@pytest.mark.parametrize("name", ["flush", "remove_stale_contenttypes"])
def test_manage_py_refuses_before_it_asks(tenant, process_environment, name):
    command = [sys.executable, REPOSITORY / "manage.py", name]

    done = subprocess.run(
        command, env=process_environment, input="yes\n", capture_output=True, text=True
    )

    assert (done.returncode, done.stdout) == (1, "")
    assert "Refused" in done.stderr


def test_a_backward_migration_can_be_previewed(tenant):
    assert "Undo" in run("migrate", "sessions", "zero", "--plan")


def test_an_empty_database_migrates_backward_and_one_with_data_forward(database):
    assert "Unapplying" in run("migrate", "sessions", "zero")
    accounts.create_tenant("kept")

    assert "Applying" in run("migrate", "sessions", "0001")
