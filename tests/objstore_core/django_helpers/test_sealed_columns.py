"""A column that is encrypted under the master key is declared, so key rotation cannot miss it."""

import re

import pytest
from django.apps import apps
from django.core.exceptions import ImproperlyConfigured
from django.db.models import BinaryField

from objstore_core.base import crypto
from objstore_core.base.errors import BadFormat
from objstore_core.django_helpers.sealed_columns import all_columns, sealed_column
from objstore_core.tenants.models import AccessKey
from objstore_features.namespace.directory import tables
from storage_nodes.journal import registry
from tests.support.repository import REPOSITORY, modules

# What released stores hold: the purpose of the row named X, and the column with that name.
RELEASED = {
    ("access_key", "secret"): ("access-key:X", "id"),
    ("backup_settings", "options"): ("backup-options", "id"),
    ("cdn", "secret"): ("access-key:cdn:X", "id"),
    ("event_target", "secret"): ("access-key:event-target:X", "id"),
    ("iam_session", "secret"): ("access-key:session:X", "id"),
    ("kms_key", "versions"): ("kms-key", "id"),
    ("namespace", "secret"): ("namespace:X", "id"),
    ("remote", "secret"): ("access-key:remote:X", "id"),
    ("second_factor", "secret"): ("second-factor:X", "user_id"),
    ("storage_class", "options"): ("storage-class:X", "name"),
    ("temp_url_key", "secret"): ("temp-url-key:X", "id"),
}


def declared():
    return {(one.model._meta.db_table, one.column): one for one in all_columns()}


@pytest.mark.parametrize("place", RELEASED, ids=".".join)
def test_a_value_that_a_release_sealed_opens(place):
    column, (purpose, named_by) = declared()[place], RELEASED[place]

    assert column.open(crypto.seal(b"secret", purpose), "X") == b"secret"
    assert column.named_by == named_by


def test_a_value_opens_only_in_its_own_row():
    column = sealed_column(AccessKey, "secret")

    with pytest.raises(BadFormat):
        column.open(column.seal(b"secret", "mine"), "yours")


def test_a_column_without_a_declaration_cannot_be_sealed():
    with pytest.raises(ImproperlyConfigured, match=r"Declare AccessKey\.name"):
        sealed_column(AccessKey, "name")


def test_every_binary_column_is_declared_as_sealed():
    binary = {
        (model._meta.db_table, field.name)
        for model in apps.get_models()
        for field in model._meta.local_fields
        if isinstance(field, BinaryField)
    }

    assert binary - declared().keys() == set()


def test_nothing_is_sealed_without_a_declaration():
    bypass = re.compile(r"(crypto|keyring\(\)|keyring|keys)\.seal\(|crypto import .*\bseal\b")

    found = {
        str(path.relative_to(REPOSITORY)) for path in modules() if bypass.search(path.read_text())
    }

    assert found == {
        "objstore_core/django_helpers/sealed_columns.py",
        # These two take the purpose from the declaration.
        "objstore_features/namespace/directory/tables.py",
        "objstore_site/keys/resealing.py",
        # Backups are files, which keep the key that they were written with.
        "objstore_features/backup/envelope.py",
    }


def test_the_change_feed_hides_every_sealed_column():
    for table, column in declared():
        if table not in registry.EXEMPT:
            body = {"table": table, "row": {"id": 1, column: "sealed"}}
            assert registry.without_secrets("configuration", body)["row"] == {"id": 1}, table


def test_the_directory_seals_again_what_it_copies_from_another_cell():
    assert {table.name: table.sealed_for for table in tables.ALL if table.sealed_for} == {
        "access_key": "access-key:{id}",
        "iam_session": "access-key:session:{id}",
        "identity_source": "identity-source:{id}",
        "namespace_failover": "namespace-leases:{id}",
        "second_factor": "second-factor:{user_id}",
        "temp_url_key": "temp-url-key:{id}",
    }
