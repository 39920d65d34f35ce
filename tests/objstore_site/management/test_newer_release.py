"""An older release leaves the database of a newer one alone."""

import pytest
from django.core.management.base import CommandError
from django.db import NotSupportedError, ProgrammingError

from objstore_core.base.errors import ConfigurationError
from objstore_core.django_helpers import statements
from objstore_site.schema import migrating
from tests.support.commands import run

pytestmark = pytest.mark.django_db


@pytest.mark.parametrize(
    "sign",
    [
        "COMMENT ON FUNCTION functions_version IS '0.100.0'",
        "INSERT INTO django_migrations (app, name, applied) VALUES ('objects', '9999_next', now())",
    ],
)
def test_a_start_and_a_migration_are_refused(sign):
    migrating.migrate()
    statements.changed(sign)

    with pytest.raises(ConfigurationError, match="newer release"):
        migrating.migrate()
    with pytest.raises((CommandError, ConfigurationError), match="newer release"):
        run("migrate")


def test_the_start_of_a_release_up_to_0_5_0_is_refused():
    with pytest.raises(NotSupportedError, match="Install that release"):
        statements.one("SELECT functions_version()")


def test_a_release_up_to_0_5_0_cannot_install_its_functions():
    with pytest.raises(ProgrammingError, match="cannot change return type"):
        statements.changed(
            "CREATE OR REPLACE FUNCTION functions_version() RETURNS text LANGUAGE sql IMMUTABLE"
            " AS $$ SELECT 'a digest' $$"
        )


def test_a_start_undoes_what_such_a_release_installed_after_the_guard_was_dropped():
    statements.changed(
        "DROP FUNCTION functions_version, retired_claim;"
        " CREATE FUNCTION functions_version() RETURNS text LANGUAGE sql AS $$ SELECT 'a digest' $$"
    )

    migrating.migrate()

    assert statements.one("SELECT retired_claim(0)") == []
