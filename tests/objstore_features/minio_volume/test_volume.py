"""The reader on a tiny volume of four drives (2+2) that a real MinIO wrote."""

import errno
import hashlib
import json
import os
import shutil

import pytest
from msgspec import msgpack

from objstore_core.base import native
from objstore_features.minio_volume import highwayhash, reed_solomon, walking
from objstore_features.minio_volume.drives import Drive
from objstore_features.minio_volume.errors import Reason, Refusal, Unreadable, VolumeRefused
from objstore_features.minio_volume.keys import Hidden
from objstore_features.minio_volume.volume import open_volume
from tests.support.minio_history import comparison, editing
from tests.support.minio_history.server import VARIABLES

BLOCKS = bytes(range(251)) * 9000
SYSTEM = (".minio.sys/pool.bin", ".minio.sys/config/config.json")


@pytest.fixture
def volume(golden):
    with open_volume(sorted(golden.glob("d?")), VARIABLES) as opened:
        yield opened


@pytest.fixture
def drives(golden, tmp_path):
    """A copy to damage, with two objects."""
    for source in golden.glob("d?"):
        for name in (*SYSTEM, "plain/headers", "plain/blocks"):
            shutil.copytree(source / name, tmp_path / source.name / name)
        shutil.copy(source / ".minio.sys/format.json", tmp_path / source.name / ".minio.sys")
    return sorted(tmp_path.glob("d?"))


def walked(drives):
    with open_volume(drives, VARIABLES) as volume:
        return {key.name: key for key in volume.walk("plain")}


def reasons(key):
    return [problem.reason for problem in key.problems]


def refusal(drives, variables=VARIABLES):
    with pytest.raises(VolumeRefused) as refused, open_volume(drives, variables):
        pass
    return refused.value.refusal


def set_fields(drives, key="plain/headers", **fields):
    for drive in drives:
        editing.edit(drive / key / "xl.meta", lambda versions: versions[0]["V2Obj"].update(fields))


def overwrite(path, offset, content):
    with path.open("r+b") as file:
        file.seek(offset)
        file.write(content)


@pytest.mark.parametrize("present", ["d[1234]", "d[124]"])
def test_everything_is_as_minio_served_it_and_no_file_changes(golden, present):
    def state():
        return {path: path.stat().st_ctime_ns for path in golden.rglob("*")}

    before = state()
    with open_volume(list(golden.glob(present)), VARIABLES) as volume:
        comparison.assert_same_versions(volume, json.loads((golden / "served.json").read_text()))
        comparison.assert_settings_and_identities(volume)

    assert state() == before


@pytest.mark.parametrize("extension", [None, object()], ids=["absent", "stale"])
def test_reads_need_no_extension(golden, volume, monkeypatch, extension):
    monkeypatch.setattr(native, "extension", extension)
    (expected,) = json.loads((golden / "served.json").read_text())["plain/kms/gaps.txt"]

    body = b"".join(volume.key("plain", "kms/gaps.txt").versions[0].read())

    assert hashlib.sha256(body).hexdigest() == expected["sha256"]


def test_a_walk_resumes_after_any_key_in_small_batches(volume, monkeypatch):
    names = [key.name for key in volume.walk("plain")]
    monkeypatch.setattr(walking, "BATCH_NAMES", 3)

    assert [key.name for key in volume.walk("plain")] == names
    assert [next(volume.walk("plain", after)).name for after in names[:-1]] == names[1:]
    assert list(volume.walk("plain", names[-1])) == []
    assert next(volume.walk("plain", "gone/since")).name == "headers"


def test_every_file_belongs_to_exactly_one_key(golden, volume):
    keys = [key for bucket in volume.buckets() for key in volume.walk(bucket.name)]

    files = sorted(file for key in keys for file in key.files())

    assert files == sorted(path for path in golden.glob("d?/[a-z]*/**/*") if path.is_file())


def test_keys_inside_another_key_keep_their_own_files(drives):
    (shards,) = (drives[0] / "plain/blocks").glob("*-*")
    inner = [f"blocks/{shards.name}", f"blocks/{shards.name}/part.2", "blocks/x/xl.meta"]
    for drive in drives:
        for name in inner:
            shutil.copytree(drive / "plain/headers", drive / "plain" / name, dirs_exist_ok=True)

    with open_volume(drives, VARIABLES) as volume:
        files = {key.name: [one.name for one in key.files()] for key in volume.walk("plain")}

    assert files.pop("blocks") == ["part.1"] * 4 + ["xl.meta"] * 4
    assert files == {name: ["xl.meta"] * 4 for name in (*inner, "headers")}


@pytest.mark.parametrize("name", ["", "../locked/later", "/a", "a//b", "a\0", "a" * 256])
def test_a_name_cannot_leave_its_bucket(volume, name):
    with pytest.raises(ValueError, match="cannot store"):
        volume.key("plain", name)


def test_damaged_cells_are_recovered_block_by_block_and_never_served(drives):
    shards = [next(drive.glob("plain/blocks/*/part.1")) for drive in drives]
    for number, shard in enumerate(shards):
        overwrite(shard, 100 + number // 2 * 600_000, b"rot")

    with open_volume(drives, VARIABLES) as volume:
        (version,) = volume.key("plain", "blocks").versions
        assert b"".join(version.read()) == BLOCKS
        overwrite(shards[2], 100, b"rot")
        with pytest.raises(Unreadable, match="1 of the 2 intact shards"):
            list(version.read())
        assert b"".join(version.read(1 << 20)) == BLOCKS[1 << 20 :]


def test_a_walk_notices_truncated_shards(drives):
    for drive in drives[1:]:
        os.truncate(next(drive.glob("plain/blocks/*/part.1")), 1 << 20)

    assert reasons(walked(drives)["blocks"]) == [Reason.TOO_FEW_SHARDS]


def test_inline_bytes_are_not_read_from_a_replaced_record(drives):
    with open_volume(drives, VARIABLES) as volume:
        (version,) = volume.key("plain", "headers").versions
        for record in (drive / "plain/headers/xl.meta" for drive in drives):
            other = highwayhash.digest(bytes(10)) + bytes(10)
            record.write_bytes(record.read_bytes()[: -len(other)] + other)

        with pytest.raises(Unreadable):
            list(version.read())


@pytest.mark.parametrize("change", [{"MTime": 2**62}, {"MetaUsr": {"X-Amz-Tagging": "old="}}])
def test_one_drive_is_outvoted_and_two_make_a_tie(drives, change):
    (original,) = walked(drives)["headers"].versions
    set_fields(drives[:1], **change)

    for present in (drives, drives[:3]):
        (version,) = walked(present)["headers"].versions
        assert (version.modified_ns, version.tags) == (original.modified_ns, original.tags)
        assert version.problem is None
    set_fields(drives[1:2], **change)
    assert reasons(walked(drives)["headers"]) == [Reason.TIE]


def test_a_version_counts_as_deleted_only_if_most_drives_say_so(drives):
    for drive in drives[1:]:
        shutil.rmtree(drive / "plain/headers")

    key = walked(drives)["headers"]
    assert (key.versions, key.hidden) == ([], [("null", Hidden.OUTVOTED)])
    assert reasons(walked(drives[:3])["headers"]) == [Reason.TOO_FEW_SHARDS]
    (drives[3] / ".minio.sys/buckets").mkdir()
    for is_finished, expected in {False: [Reason.TOO_FEW_SHARDS], True: []}.items():
        healing = msgpack.encode({"Finished": is_finished})
        (drives[3] / ".minio.sys/buckets/.healing.bin").write_bytes(healing)
        assert reasons(walked(drives)["headers"]) == expected


def test_a_bucket_on_one_drive_is_outvoted(drives):
    for name in ("stale", ".hidden", "lost+found"):
        (drives[0] / name).mkdir()

    with open_volume(drives, VARIABLES) as volume:
        assert {b.name: b.is_outvoted for b in volume.buckets()} == {"plain": False, "stale": True}


@pytest.mark.parametrize(
    ("offset", "content", "reason"),
    [
        (6, b"\2", Reason.OLD_FORMAT),
        (6, b"\4", Reason.UNKNOWN_FORMAT),
        (99, b"rot", Reason.DAMAGED),
    ],
)
def test_a_bad_record_is_named_unless_enough_others_are_good(drives, offset, content, reason):
    found = []
    for drive in drives:
        overwrite(drive / "plain/headers/xl.meta", offset, content)
        found.append(reasons(walked(drives)["headers"])[:1])

    assert found == [[], [], [reason], [reason]]
    with pytest.raises(Unreadable):
        list(walked(drives)["headers"].files())


@pytest.mark.parametrize(
    ("name", "value", "problems", "hidden"),
    [
        ("transition-status", b"complete", [Reason.TIERED], []),
        ("compression", b"other", [Reason.UNKNOWN_FORMAT], []),
        ("purgestatus", b"arn=PENDING;", [], [("null", Hidden.AWAITS_PURGE)]),
    ],
)
def test_internal_fields_that_withhold_a_version(drives, name, value, problems, hidden):
    set_fields(drives, MetaSys={f"X-Minio-Internal-{name}": value})

    key = walked(drives)["headers"]

    assert (reasons(key), key.hidden) == (problems, hidden)


def test_metadata_need_not_be_utf_8(drives):
    for record in (drive / "plain/headers/xl.meta" for drive in drives):
        table, inline = editing.split(record.read_bytes())
        record.write_bytes(editing.join(table.replace(b"Blue", b"Gr\xfcn"), inline))

    value = walked(drives)["headers"].versions[0].metadata["colour"]
    stored = value.encode(errors="surrogateescape")
    assert stored == b"Gr\xfcn"


def test_files_without_a_record_are_reported(drives):
    bucket = drives[0] / "plain"
    (bucket / "old").mkdir()
    (bucket / "old/xl.json").touch()
    (bucket / "loop").symlink_to(bucket)
    os.mkfifo(bucket / "pipe")
    for drive in drives:
        (drive / "plain/blocks/xl.meta").unlink()

    found = {name.rpartition("/")[2]: reasons(key) for name, key in walked(drives).items()}

    strays = {name: [Reason.STRAY_FILE] for name in ("part.1", "loop", "pipe")}
    assert found == strays | {"headers": [], "old": [Reason.OLD_FORMAT]}


def test_a_directory_that_most_drives_cannot_list_is_reported(drives, monkeypatch):
    def failing_scan(drive, path):
        if drive.root / path in failing:
            raise OSError(errno.EIO, "Input/output error")
        return scan(drive, path)

    scan, failing = Drive.scan, [drive / "plain/blocks" for drive in drives[:2]]
    monkeypatch.setattr(Drive, "scan", failing_scan)

    assert reasons(walked(drives)["blocks"]) == []
    assert reasons(walked(drives[:3])["blocks"]) == [Reason.DRIVE_ERROR]
    failing = [drive / "plain" for drive in drives]
    with pytest.raises(Unreadable, match="Input/output error"):
        walked(drives)


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ({"format": "fs"}, Refusal.PLAIN_FILES),
        ({"version": "2"}, Refusal.UNKNOWN_FORMAT),
        ({"xl": []}, Refusal.UNKNOWN_FORMAT),
        ({"xl": {"version": "2"}}, Refusal.OLD_FORMAT),
        ({"id": "other"}, Refusal.MIXED_DRIVES),
    ],
)
def test_other_formats_are_refused(drives, change, expected):
    path = drives[2] / ".minio.sys/format.json"
    path.write_text(json.dumps(json.loads(path.read_text()) | change))

    assert refusal(drives) is expected


def test_wrong_drives_and_keys_are_refused(drives, tmp_path):
    assert refusal([tmp_path, tmp_path / "absent"]) is Refusal.NOT_A_VOLUME
    assert refusal(drives[:1]) is Refusal.TOO_FEW_DRIVES
    assert refusal(drives + drives[:1]) is Refusal.MIXED_DRIVES
    assert refusal(drives, {}) is Refusal.KEY_MISSING
    assert refusal(drives, {"MINIO_KMS_SECRET_KEY": f"a:{'A' * 43}="}) is Refusal.WRONG_KEY
    assert refusal(drives, {"MINIO_KMS_SECRET_KEY": "short"}) is Refusal.WRONG_KEY
    assert refusal(drives, {"MINIO_KMS_KES_ENDPOINT": "https://kes.invalid"}) is Refusal.KES
    (drives[0] / ".minio.sys/format.json").write_text("{")
    assert refusal(drives[:1]) is Refusal.DAMAGED
    with open_volume(drives, VARIABLES) as volume:
        assert list(volume.layout.unused_paths) == drives[:1]
        assert len(volume.layout.missing_drives) == 1


@pytest.mark.parametrize(
    ("pools", "expected"),
    [
        (["/a{1...4}", "/b{1...4}"], Refusal.MISSING_POOL),
        (["http://host{1...4}/a"], Refusal.SEVERAL_HOSTS),
    ],
)
def test_the_list_of_pools_reveals_other_drives(drives, pools, expected):
    content = b"\1\0\1\0" + msgpack.encode({"pls": [{"cl": one} for one in pools]})
    size, half = len(content), -(-len(content) // 2)
    cells = {0: content[:half], 1: content[half:].ljust(half, b"\0")}
    for shard, drive in enumerate(drives):
        set_fields([drive], SYSTEM[0], EcIndex=shard + 1, Size=size, PartSizes=[size])
        record, cell = drive / SYSTEM[0] / "xl.meta", reed_solomon.recover(cells, shard)
        inline = b"\1" + msgpack.encode({"null": highwayhash.digest(cell) + cell})
        record.write_bytes(editing.join(editing.split(record.read_bytes())[0], inline))

    assert refusal(drives) is expected
