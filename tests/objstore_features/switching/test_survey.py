"""What is refused, listed or withheld before a database exists."""

import json
import os
from types import SimpleNamespace

import pytest

from objstore_core.base.complaint import Complaint
from objstore_core.base.config import override
from objstore_core.base.errors import MalformedPolicy
from objstore_core.kms.providers import secret
from objstore_core.tenants.minio.translation import translate
from objstore_features.importing import minio_policy
from objstore_features.minio_volume.volume import open_volume
from objstore_features.replication.formats.inventory import Report
from objstore_features.switching import folders, redundancy, survey, versions
from objstore_features.switching.configuration import Configuration
from objstore_site.recovery import restore
from objstore_site.server import flags, minio_drives
from tests.support.minio_history import editing, writer
from tests.support.minio_history.server import VARIABLES
from tests.support.repository import REPOSITORY


def walk(drives):
    with open_volume(drives, VARIABLES) as volume:
        report = Report()
        return survey.walk(volume, report, print), report


def test_one_object_of_an_older_format_refuses_the_volume(drives):
    for drive in drives:
        (drive / "plain/old").mkdir()
        (drive / "plain/old/xl.json").write_text("{}")

    with pytest.raises(Complaint, match=r"plain/old cannot be read.*Import"):
        walk(drives)


def test_each_unreadable_version_is_listed_and_needs_consent(drives):
    for drive in drives:
        (drive / "plain/headers/xl.meta").write_bytes(b"noise")
        (drive / "plain/reduced").rename(os.fsdecode(bytes(drive) + b"/plain/\xff"))
    for drive in drives[1:]:
        next(drive.glob("plain/blocks/*/part.1")).unlink()

    totals, report = walk(drives)

    assert [one["key"] for one in report.findings] == ["blocks", "headers", "sse-c", r"\udcff"]
    totals.require_consent(4)
    with pytest.raises(Complaint, match="--accept-unreadable 4"):
        totals.require_consent(3)


def test_the_digest_follows_a_changed_lock_but_not_a_missing_drive(drives):
    before = walk(drives)[0].digest
    assert walk(drives[1:])[0].digest == before
    wrong = {"x-amz-object-lock-mode": "COMPLIANCE", "x-amz-object-lock-retain-until-date": "soon"}
    for drive in drives:
        editing.edit(
            drive / "plain/headers/xl.meta", lambda all: all[0]["V2Obj"]["MetaUsr"].update(wrong)
        )

    assert walk(drives)[0].digest != before
    with open_volume(drives, VARIABLES) as volume:
        assert versions.describe(volume.key("plain", "headers")).versions[0].columns["lock_hold"]


def configuration(**sections):
    stored = {
        name: {"_": [{"key": key, "value": value} for key, value in values.items()]}
        for name, values in sections.items()
    }
    return Configuration(SimpleNamespace(document=lambda _: json.dumps(stored)))


@pytest.mark.parametrize(
    "given", [{"policy_plugin": {"url": "http://opa.invalid"}}, {"api": {"root_access": "off"}}]
)
def test_a_configuration_that_restricts_access_elsewhere_is_refused(given):
    with pytest.raises(Complaint):
        configuration(**given)


def test_each_configured_service_is_carried_or_reported():
    found, report = (
        configuration(
            site={"region": "eu-1"},
            notify_webhook={"endpoint": "http://hook.invalid", "queue_limit": "0"},
            notify_kafka={"enable": "off", "brokers": "kafka.invalid:1"},
            audit_webhook={"endpoint": "http://audit.invalid"},
        ),
        Report(),
    )

    assert [str(section) for section, _ in found.supported(report)] == ["notify_webhook"]
    assert ["audit_webhook" in one["detail"] for one in report.findings] == [True]
    assert found.variables() == {"MINIO_REGION_NAME": "eu-1"}


def test_a_deny_for_a_version_id_of_minio_is_not_lost():
    condition = {"StringEquals": {"s3:versionid": ["cacc9484-b011-4946-bc61-0f3cd4087d91"]}}
    denial = {"Effect": "Deny", "Condition": condition}

    assert (
        "cacc" not in translate(json.dumps(writer.policy(["arn:aws:s3:::a/*"], **denial))).document
    )
    with pytest.raises(MalformedPolicy):
        minio_policy.translate(json.dumps(writer.policy(["*"], Principal="*", **denial)), print)


@pytest.mark.parametrize(
    ("usual", "code", "chosen"),
    [("ec-2-2", (3, 1), "ec-2-2"), ("ec-6-3", (12, 4), "ec-12-4"), ("rep-1", (1, 1), "rep-2")],
)
def test_a_copy_gets_no_less_parity(usual, code, chosen):
    assert redundancy.at_least(usual, *code) == chosen


def test_a_write_test_of_minio_shows_that_it_runs(drives):
    known = folders.activity(drives)
    folders.require_stopped(drives, known, print)
    (drives[2] / ".minio.sys/tmp/probe").touch()

    with pytest.raises(Complaint, match="still running"):
        folders.require_stopped(drives, known, print)


def test_a_cluster_is_not_founded_on_minios_drives(drives):
    with pytest.raises(Complaint, match="cluster cannot serve"):
        minio_drives.enter(drives, None, flags.build_parser().parse_args([]), {}, is_listed=True)


def test_version_1_of_the_provider_secret_still_opens():
    golden = json.loads((REPOSITORY / "tests/golden/kms-secret-1.json").read_text())

    with override(kms={"secret": golden["secret"]}):
        assert secret.unwrap(golden["reference"], golden["wrapped"]) == bytes(range(32))


@pytest.mark.parametrize("state", ["serving", "converting", "converted"])
def test_a_restore_promises_all_data_only_before_the_conversion(state, monkeypatch):
    monkeypatch.setattr(folders, "state_in", lambda _: state)

    text = restore.describe_horizon(SimpleNamespace(trash_reaches_back_to=None))

    assert ("data for any time" in text) == (state == "serving")


def test_a_start_that_names_the_hidden_folder_keeps_minios_settings(tmp_path, monkeypatch):
    home, stored = tmp_path / folders.HIDDEN, {"MINIO_API_CORS_ALLOW_ORIGIN": "https://a.example"}
    home.mkdir()
    monkeypatch.setattr(minio_drives, "_has_store", lambda path: path == home)
    folders.record_state(home, "serving")
    minio_drives.Switch([], variables=stored).save(home)

    found = minio_drives.enter(
        [home], None, flags.build_parser().parse_args([]), {}, is_listed=False
    )

    assert found == minio_drives.Switch([home], True, stored)


@pytest.mark.parametrize(("used", "chosen"), [(10, None), (90, "ec-2-2")])
def test_a_full_volume_keeps_minios_cheaper_code(drives, monkeypatch, used, chosen):
    disk = SimpleNamespace(used=used, free=100 - used)
    monkeypatch.setattr(redundancy.shutil, "disk_usage", lambda _: disk)
    monkeypatch.setattr(redundancy.default_policy, "current", lambda: "rep-3")

    with open_volume(drives, VARIABLES) as volume:
        assert redundancy.default_for(volume) == chosen
