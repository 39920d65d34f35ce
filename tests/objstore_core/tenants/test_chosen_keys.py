"""Access keys with a chosen id and secret."""

import pytest
from django.core.management import call_command

from objstore_core.base.errors import EntityAlreadyExists, ValidationError
from objstore_core.tenants import accounts, credentials
from objstore_core.tenants.callers import load_caller

pytestmark = pytest.mark.django_db


def root_of(tenant):
    accounts.create_tenant(tenant)
    return accounts.find_user(tenant)


@pytest.mark.parametrize("key_id", ["app", "ann+backup@example.org"])
def test_a_key_has_the_chosen_id_and_secret(key_id):
    credentials.issue_key(root_of("chosen"), key_id=key_id, secret="pä ss/word")
    assert load_caller(key_id).secret == "pä ss/word"


def test_an_id_of_another_tenant_is_refused_and_its_key_is_kept():
    first = root_of("chosen")
    credentials.issue_key(first, key_id="app", secret="first secret")
    with pytest.raises(EntityAlreadyExists):
        credentials.issue_key(root_of("other"), key_id="app", secret="second secret")
    caller = load_caller("app")
    assert (caller.user_id, caller.secret) == (first.id, "first secret")


@pytest.mark.parametrize("key_id", ["ab", "a/b", "session:x", "ASIA" + "A" * 16, "anonymous"])
def test_ids_that_could_be_misread_are_refused(key_id):
    with pytest.raises(ValidationError):
        credentials.issue_key(root_of("chosen"), key_id=key_id, secret="long enough")


def test_the_command_reads_the_secret_as_an_editor_saved_it(tmp_path):
    root_of("chosen")
    file = tmp_path / "secret.txt"
    file.write_bytes("\ufeffpä ss/word\r\n".encode())
    call_command(
        "key", "create", "--tenant=chosen", "--access-key=app", f"--secret-key-file={file}"
    )
    assert load_caller("app").secret == "pä ss/word"
