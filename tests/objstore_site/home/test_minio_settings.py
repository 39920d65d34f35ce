"""MinIO's stored settings and its KMS key apply without `objstore server` too."""

from types import SimpleNamespace

import pytest

from objstore_features.switching import folders
from objstore_site.home import minio_settings, remembered

SECRET, ORIGINS = "A" * 43 + "=", "OBJSTORE_S3_DEFAULT_CORS_ORIGINS"


@pytest.fixture
def environment(tmp_path, monkeypatch):
    def apply_flags(flags):
        values.update({name: value.text for name, value in flags.items()})

    values = {"MINIO_KMS_SECRET_KEY": f"old-key:{SECRET}", ORIGINS: "*"}
    monkeypatch.setattr(minio_settings, "config", lambda: SimpleNamespace(home=tmp_path))
    monkeypatch.setattr(minio_settings, "environment", lambda: values)
    monkeypatch.setattr(minio_settings, "apply_flags", apply_flags)
    return values


def switch(home):
    folders.record_state(home, "converted")
    stored = {"MINIO_API_CORS_ALLOW_ORIGIN": "https://a.example", "MINIO_REGION_NAME": "north"}
    folders.record_variables(home, stored)


def test_they_replace_defaults_once(environment, tmp_path):
    switch(tmp_path)

    assert [minio_settings.apply(()) for _ in range(2)] == [True, False]

    names = (ORIGINS, "OBJSTORE_S3_REGION", "OBJSTORE_KMS_PROVIDER", "OBJSTORE_KMS_IMPLIED_KEY")
    assert [environment[one] for one in names] == [
        "https://a.example",
        "north",
        "secret",
        "old-key",
    ]


def test_given_and_remembered_settings_win(environment, tmp_path):
    switch(tmp_path)
    (tmp_path / "keys").mkdir()
    remembered.write(tmp_path, remembered.Remembered(shared={"s3.region": "south"}))

    minio_settings.apply([ORIGINS])

    assert (environment[ORIGINS], environment.get("OBJSTORE_S3_REGION")) == ("*", None)


def test_a_home_that_knows_of_no_volume_takes_only_the_secret(environment):
    before = dict(environment)

    minio_settings.apply(())

    assert environment == before | {"OBJSTORE_KMS_SECRET": SECRET}
