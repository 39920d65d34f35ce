"""Access keys with a chosen id and secret, over REST and from the commands."""

import io

import pytest
from django.core.management import call_command

from objstore_core.base.names import random_hex
from objstore_core.tenants import credentials
from tests.support.in_process.logins import logged_in

SECRET = " a chosen secret "


@pytest.fixture
def key_id():
    return f"app-{random_hex(8)}"


def secret_of(key_id):
    return credentials.present(credentials.find_key(key_id).user, key_id).secret_key


def test_a_key_is_created_as_chosen_and_its_id_only_once(api, other, key_id):
    chosen = {"access_key": key_id, "secret_key": SECRET}
    api.post("access-keys", chosen | {"secret_key": "short"}, expect=400)
    api.post("access-keys", chosen, expect=201)
    other.post("access-keys", chosen | {"secret_key": "another secret"}, expect=409)
    assert (credentials.find_key(key_id).user, secret_of(key_id)) == (api.user, SECRET)


def test_a_tenant_gets_a_chosen_root_key(operator, key_id):
    operator.post(
        "tenants", {"name": key_id, "access_key": key_id, "secret_key": SECRET}, expect=201
    )
    assert secret_of(key_id) == SECRET


@pytest.mark.parametrize("noun", ["user", "tenant"])
def test_commands_read_the_secret_from_a_file(api, key_id, tmp_path, noun):
    (tmp_path / "secret").write_text(f"{SECRET}\r\n")
    arguments = [noun, "create", key_id, "--access-key", key_id]
    arguments += ["--secret-key-file", str(tmp_path / "secret")]
    if noun == "user":
        arguments += ["--tenant", api.tenant.name, "--allow", "read"]
    call_command(*arguments, stdout=io.StringIO())
    assert secret_of(key_id) == SECRET


def test_the_dashboard_takes_both_and_never_echoes_a_refused_secret(api, key_id):
    browser = logged_in(api)
    form = {"user": api.user.pk, "access_key": key_id, "secret_key": SECRET}
    browser.post("/ui/access/keys/new/", form)
    assert secret_of(key_id) == SECRET
    refused = browser.post("/ui/access/keys/new/", form).text
    assert "already an access key" in refused
    assert SECRET.strip() not in refused
    assert "Enter the secret again" in refused
