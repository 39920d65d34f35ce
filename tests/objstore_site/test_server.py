"""What `objstore server` makes of MinIO's command line and variables."""

from pathlib import Path

import pytest

from objstore_core.base.config import environment, override
from objstore_core.base.outbound import policy
from objstore_features.minio_config import variables, webhooks
from objstore_site.server import command, directories
from objstore_site.system.complaint import Complaint
from tests.support.certificates import write_certificate


def test_ranges_expand_with_their_padding():
    found = directories.expand(["/d{09...10}/{1...2}"])
    assert found == [Path(one) for one in ("/d09/1", "/d09/2", "/d10/1", "/d10/2")]


@pytest.mark.parametrize("text", ["http://h{1...4}/d", "/d{1..4}", "/d{4...1}", "/{1...99999}", ""])
def test_other_forms_are_refused(text):
    with pytest.raises(Complaint):
        directories.expand([text])


def test_minios_data_is_refused_untouched(tmp_path):
    (tmp_path / "b" / ".minio.sys").mkdir(parents=True)
    with pytest.raises(Complaint, match="objstore import"):
        directories.layout([tmp_path / "a", tmp_path / "b"], None)
    assert {one.name for one in tmp_path.rglob("*")} == {"b", ".minio.sys"}


def test_the_home_is_found_in_any_order_and_never_made_twice(tmp_path):
    first, second = tmp_path / "1", tmp_path / "2"
    home, drives = directories.layout([first, second], None)
    for path in (home, *drives):
        path.mkdir(parents=True)
    assert directories.layout([second, first], None)[0] == home
    with pytest.raises(Complaint, match="Mount the missing"):
        directories.layout([tmp_path / "3", second], None)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_credentials_come_from_files_as_editors_save_them(tmp_path, encoding):
    (tmp_path / "password").write_text("a secret #1\r\n", encoding)
    lines = (
        f'# MinIO\r\nexport MINIO_ROOT_USER="ann"\r\nMINIO_ROOT_PASSWORD_FILE={tmp_path}/password'
    )
    (tmp_path / "env").write_text(lines, encoding)
    given = variables.gather({"MINIO_CONFIG_ENV_FILE": str(tmp_path / "env"), "MINIO_ODD": "1"})
    found = variables.settings(given)
    assert found["OBJSTORE_ROOT_ACCESS_KEY"].text == "ann"
    assert found["OBJSTORE_ROOT_SECRET_KEY"].text == "a secret #1"
    assert variables.ignored(given) == ["MINIO_ODD"]


@pytest.mark.parametrize("name", ["MINIO_KMS_KES_ENDPOINT", "MINIO_IDENTITY_PLUGIN_URL"])
def test_a_variable_that_protects_something_is_not_passed_over(name):
    with pytest.raises(Complaint, match=name):
        variables.settings({name: "on"})


def test_automatic_encryption_is_applied():
    found = variables.settings({"MINIO_KMS_AUTO_ENCRYPTION": "on"})
    assert found["OBJSTORE_ENCRYPTION_ALWAYS"].text == "on"


def test_minios_kms_key_gives_its_name_and_never_shows_its_secret(tmp_path):
    secret = "A" * 43 + "="
    (tmp_path / "key").write_text(f"my-key:{secret}\n")
    for suffix, value in (("", f"my-key:{secret}"), ("_FILE", str(tmp_path / "key"))):
        given = {f"MINIO_KMS_SECRET_KEY{suffix}": value}
        assert variables.settings(given)["OBJSTORE_KMS_IMPLIED_KEY"].text == "my-key"
        assert variables.ignored(given) == []
    for value in (secret, f"my key:{secret}", f"my-key:{secret[9:]}"):
        with pytest.raises(Complaint, match="NAME:KEY") as refusal:
            variables.settings({"MINIO_KMS_SECRET_KEY": value})
        assert "AAAA" not in str(refusal.value)


def test_only_enabled_webhooks_become_targets():
    given = {
        "MINIO_NOTIFY_WEBHOOK_ENABLE": "on",
        "MINIO_NOTIFY_WEBHOOK_ENDPOINT": "http://a.test/",
        "MINIO_NOTIFY_WEBHOOK_ENABLE_IDLE": "off",
        "MINIO_NOTIFY_WEBHOOK_ENDPOINT_IDLE": "http://b.test/",
        "MINIO_NOTIFY_WEBHOOK_QUEUE_DIR": "/queue",
    }
    assert webhooks.enabled(given) == {"_": webhooks.Webhook("http://a.test/", "")}
    assert variables.ignored(given) == list(given)[2:]
    with pytest.raises(Complaint, match="MINIO_NOTIFY_WEBHOOK_ENDPOINT_B "):
        variables.settings({"MINIO_NOTIFY_WEBHOOK_ENABLE_B": "on"})


def test_certificates_are_found_where_minios_image_has_them(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path / "elsewhere"))
    monkeypatch.setattr(command, "_MINIO_IMAGE_HOME", tmp_path)
    (certs := tmp_path / ".minio" / "certs").mkdir(parents=True)
    assert command._certificate(None) == {}
    with monkeypatch.context() as patched, pytest.raises(Complaint, match="cannot read it"):
        patched.setattr(command.os, "access", lambda path, mode: path != certs)
        command._certificate(None)
    for name in ("public.crt", "private.key"):
        (certs / name).touch()
    assert command._certificate(None)["OBJSTORE_TLS_KEY_FILE"].text == str(certs / "private.key")


def test_minios_directory_of_authorities_is_trusted(tmp_path):
    assert command._authorities(tmp_path) == {}
    (tmp_path / "CAs" / "..data").mkdir(parents=True)
    (tmp_path / "CAs" / "README").write_text("Not a certificate")
    write_certificate(tmp_path / "CAs" / "company.crt")
    found = command._authorities(tmp_path)["OBJSTORE_OUTBOUND_CA_FILE"]
    with override(outbound={"ca_file": Path(found.text)}):
        assert policy.tls_context(trusts_system=False).cert_store_stats()["x509"] == 1
        assert command._authorities(tmp_path) == {}


def test_children_in_another_directory_find_a_relative_file_of_variables(tmp_path, monkeypatch):
    (tmp_path / "minio.env").write_text("MINIO_DOMAIN=a.test")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("MINIO_CONFIG_ENV_FILE", "minio.env")
    monkeypatch.setattr(command.sys, "argv", ["objstore"])
    monkeypatch.setattr(command, "_configure", lambda *given: command.Invocation())
    monkeypatch.setattr(command.local, "main", lambda invocation: 0)
    command.main()
    monkeypatch.chdir("/")
    assert variables.gather(environment())["MINIO_DOMAIN"] == "a.test"
