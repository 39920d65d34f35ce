"""Registering SSH keys, and the server's own keys."""

from dataclasses import replace

import pytest
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from django.contrib.auth.models import User
from django.test import Client

from objstore_core.base.config import config
from objstore_core.base.errors import ConfigurationError
from objstore_core.tenants.models import SshHostKey
from objstore_features.identity import host_keys
from tests.support.commands import run_json
from tests.support.ssh_keys import new_key


def test_only_one_sound_public_key_with_a_sound_root_is_accepted(api):
    pair, weak = new_key(), new_key(rsa.generate_private_key(65537, 1024))
    for text in (
        pair.private,
        weak.public,
        pair.public[:-8],
        f'from="192.0.2.1" {pair.public}',
        f"{pair.public}\n{new_key().public}",
    ):
        api.post("ssh-keys", {"public_key": text}, expect=400)
    for root in ("", "/", "bucket/../other", "bucket//a", "s3://bucket"):
        api.post("ssh-keys", {"public_key": pair.public, "root": root}, expect=400)
    body = {
        "public_key": new_key(ec.generate_private_key(ec.SECP256R1())).public + " my laptop\r\n"
    }
    assert api.post("ssh-keys", body, expect=201).json()["name"] == "my laptop"
    api.post("ssh-keys", body | {"name": "again"}, expect=409)


def test_a_user_manages_only_its_own_keys(api):
    user, body = api.new_user(), {"public_key": new_key().public}
    roots = api.post("ssh-keys", body, expect=201).json()
    user.post("ssh-keys", body | {"user": "root"}, expect=404)
    user.delete(f"ssh-keys/{roots['id']}", expect=404)
    own = user.post("ssh-keys", body, expect=201).json()
    assert user.get("ssh-keys").json()["results"] == [own]
    assert run_json("ssh_key", "revoke", own["id"])["revoked"]


def test_the_dashboard_adds_lists_and_revokes(api):
    browser = Client()
    login = User.objects.create_superuser(api.tenant.name)
    api.user.console_accounts.create(login=login, role="operator")
    browser.force_login(login)
    form = {"user": api.user.pk, "public_key": new_key().public, "root": "bucket/in"}
    assert browser.post("/ui/access/ssh/new/", form).status_code < 400
    key = api.user.ssh_keys.get(root="bucket/in")
    for page in ("/ui/access/ssh/", "/admin/tenants/sshkey/"):
        assert key.fingerprint in browser.get(page).text
    browser.post("/ui/access/ssh/", {"do": "revoke", "item": key.id})
    assert api.user.ssh_keys.get().revoked


def test_host_keys_are_made_once_and_sealed_unless_a_file_has_one(site, tmp_path):
    assert run_json("ssh_key", "host") == run_json("ssh_key", "host")
    assert [b"PRIVATE" in bytes(row.secret) for row in SshHostKey.objects.all()] == [False, False]
    pair = new_key()
    settings = replace(config().sftp, host_key_file=pair.save(tmp_path / "key"))
    assert host_keys.private_keys(settings) == [pair.private]
    settings.host_key_file.write_text(pair.public)
    with pytest.raises(ConfigurationError, match="not a readable private key"):
        host_keys.private_keys(settings)
