"""A seeded walk through two regions that replicate to each other, beside a model of both.

The model says what each side may hold after every step, and what it must hold once all faults have
ended. It learns from the store only when a replica has arrived and what lifecycle has done.
"""

import random
from dataclasses import dataclass, field

from buckets import control
from objstore_features.replication.models import Link, Transfer
from objstore_features.replication.transfers import links
from objstore_features.replication.transfers.backlog import FAILED_AFTER
from tests.support.front import error
from tests.support.in_process.replicating import apply_lifecycle, link, run, versions

KEYS = ("a/1", "a/2", "b")
EVERYTHING = {
    "enabled": True,
    "prefix": "",
    "tags": {},
    "delete_markers": True,
    "version_deletes": True,
    "existing_objects": False,
}


@dataclass(eq=False)
class Version:
    """`tags` holds, by side, what that side must end up with."""

    id: str
    key: str
    is_marker: bool
    home: "Side"
    tags: dict
    is_lifecycles: bool = False
    is_selected: bool = False


@dataclass(eq=False)
class Side:
    region: object
    bucket: str
    remote: str
    other: "Side" = None
    rule: dict | None = None
    needs_backfill: bool = False
    holds: set = field(default_factory=set)
    has_held: set = field(default_factory=set)
    deleted: set = field(default_factory=set)
    # Deletes that the other side has queued for this one.
    doomed: set = field(default_factory=set)
    # Current markers that lifecycle has removed here, and that no user has deleted.
    expired_markers: set = field(default_factory=set)
    refuses: set = field(default_factory=set)
    fault: str = ""
    rows: list = field(default_factory=list)

    def matches(self, key, tags):
        rule = self.rule
        return bool(
            rule
            and rule["enabled"]
            and key.startswith(rule["prefix"])
            and rule["tags"].items() <= tags.items()
        )

    def wants(self, version):
        return (
            self.matches(version.key, version.tags[self])
            and (self.rule["delete_markers"] or not version.is_marker)
            and not version.is_lifecycles
        )


class Walk:
    def __init__(self, regions, remotes, seed):
        self.chance, self.versions, self.sides = random.Random(seed), {}, []
        for region, remote in zip(regions, remotes, strict=True):
            with region.entered():
                self.sides.append(Side(region, region.api.new_bucket("Enabled"), remote))
        for side, other in (self.sides, self.sides[::-1]):
            side.other = other
            side.region.front.answer = lambda call, side=side: self._answer(side, call)
        self.log = []
        self.episodes = (self.marker_overtakes, self.put_is_repeated, self.resync_follows_expiry)

    def go(self, steps, rebuilds):
        weights = {
            self.write: 12,
            self.delete: 6,
            self.delete_version: 4,
            self.retag: 4,
            self.edit_rule: 4,
            self.refuse: 4,
            self.change_fault: 3,
            self.expire: 5,
            self.work: 12,
        }
        chosen = self.chance.choices(list(weights), list(weights.values()), k=steps)
        for _ in range(rebuilds):
            chosen.insert(self.chance.randrange(steps // 4, steps), self.rebuild)
        for episode in self.episodes:
            chosen.insert(self.chance.randrange(steps), episode)
        try:
            for side in self.sides:
                self._step(self.edit_rule, side)
            for step in chosen:
                self._step(step, self.chance.choice(self.sides))
            self._finish()
        except AssertionError as failure:
            failure.add_note("\n".join(self.log))
            raise

    def _step(self, step, side, *choices):
        if step in self.episodes:
            step(side)
            return
        if step == self.rebuild:
            detail = step(side)
        else:
            with side.region.entered():
                detail = step(side, *choices)
                side.rows = list(versions(side.bucket))
        self.log.append(f"{side.region.name} {step.__name__} {detail or ''}")
        if step in (self.work, self.rebuild):
            for one in self.sides:
                with one.region.entered():
                    one.rows = list(versions(one.bucket))
        for one in self.sides:
            self._check_holdings(one)
        for one in self.sides:
            self._check_statuses(one)

    def _answer(self, side, call):
        front = side.region.front
        if side.fault == "outage":
            return error(503)
        manifest = call.manifest
        if manifest.get("identity", "").replace("-", "") in side.refuses:
            return error(403)
        return front.lose_answer(call) if side.fault == "lost" else front.forward(call)

    # Sequences that chance alone seldom produces.

    def marker_overtakes(self, side):
        """Lifecycle at the destination runs while a deleted version is refused there."""
        version = self._begin_episode(side, "")
        self._step(self.refuse, side.other, version)
        self._step(self.delete, side, version.key)
        for rounds in (1, FAILED_AFTER):
            self._step(self.work, side, rounds)
        self._step(self.expire, side.other, {"expire_delete_markers": True})

    def put_is_repeated(self, side):
        """A replica is deleted before its source has learned that it arrived."""
        version = self._begin_episode(side, "lost")
        self._step(self.work, side, 2)
        if version in side.other.holds:
            self._step(self.delete_version, side.other, version)
        self._step(self.change_fault, side.other, "")
        self._step(self.work, side)

    def resync_follows_expiry(self, side):
        """Existing objects are sent while the source has a marker that lifecycle made."""
        self._begin_episode(side, "")
        self._step(self.work, side, 1)
        self._step(self.expire, side, {"expiration_days": 1})
        self._step(self.edit_rule, side, EVERYTHING | {"existing_objects": True})
        self._step(self.work, side, 1)

    def _begin_episode(self, side, fault):
        self._step(self.edit_rule, side, EVERYTHING)
        self._step(self.change_fault, side.other, fault)
        self._step(self.write, side, f"a/new{len(self.log)}")
        return list(self.versions.values())[-1]

    # What users, operators and the network do. Chance makes the choices that are not given.

    def write(self, side, key=None):
        key = key or self.chance.choice(KEYS)
        tags = self.chance.choice(({}, {"t": "1"}, {"t": "1"}))
        headers = {"x-amz-tagging": "t=1"} if tags else {}
        return self._created(side, key, tags, self._s3(side, "PUT", key, b"data", headers), False)

    def delete(self, side, key=None):
        key = key or self.chance.choice(KEYS)
        return self._created(side, key, {}, self._s3(side, "DELETE", key), True)

    def delete_version(self, side, version=None):
        if (version := version or self._pick(side.holds)) is None:
            return None
        self._s3(side, "DELETE", f"{version.key}?versionId={version.id}")
        self._removed(side, version)
        has_left = version.is_selected or version in side.other.has_held
        if has_left and side.matches(version.key, {}) and side.rule["version_deletes"]:
            side.other.doomed.add(version)
        return version.id

    def retag(self, side):
        # A replica's change returns to its source only through a matching rule.
        version = self._pick(
            one
            for one in side.holds
            if not one.is_marker and (one.home is side or side.matches(one.key, {}))
        )
        if version is None:
            return None
        value = self.chance.choice(("1", str(len(self.log))))
        body = f"<Tagging><TagSet><Tag><Key>t</Key><Value>{value}</Value></Tag></TagSet></Tagging>"
        self._s3(side, "PUT", f"{version.key}?tagging&versionId={version.id}", body.encode())
        version.tags[side] = {"t": value}
        if version.is_selected or version.home is not side:
            version.tags[side.other] = {"t": value}
        return version.id, value

    def edit_rule(self, side, given=None):
        chance, before = self.chance, side.rule
        if before and not given and chance.random() < 0.15:
            side.region.api.delete(f"buckets/{side.bucket}/replication", expect=204)
            self._unlinked(side)
            return "removed"
        tags = {"t": "1"} if chance.random() < 0.25 else {}
        rule = {
            "enabled": True,
            "prefix": chance.choice(("", "", "a/")),
            "tags": tags,
            "delete_markers": not tags and chance.random() < 0.85,
            "version_deletes": not tags and chance.random() < 0.6,
            "existing_objects": chance.random() < 0.4,
        }
        if before and chance.random() < 0.4:
            rule = before | {"enabled": chance.random() < 0.5}
        rule = given or rule
        link(
            side.region.api,
            side.bucket,
            (f"arn:objstore:s3:{side.remote}::{side.other.bucket}", rule),
        )
        side.rule, scope = rule, ("enabled", "prefix", "tags", "delete_markers", "existing_objects")
        is_same = before and all(before[name] == rule[name] for name in scope)
        side.needs_backfill |= rule["enabled"] and rule["existing_objects"] and not is_same
        return rule

    def refuse(self, side, given=None):
        """Refuse a version that is on its way here, or end all refusals."""
        version = given or self._pick(side.other.holds - side.holds)
        if version is None or (not given and self.chance.random() < 0.3):
            side.refuses.clear()
            return "nothing"
        side.refuses.add(version.id)
        return version.id

    def change_fault(self, side, fault=None):
        side.fault = self.chance.choice(("", "", "outage", "lost")) if fault is None else fault
        return side.fault

    def expire(self, side, rule=None):
        rule = rule or self.chance.choice(
            ({"expiration_days": 1}, {"noncurrent_days": 1}, *[{"expire_delete_markers": True}] * 2)
        )
        apply_lifecycle(side.bucket, **rule)
        rows = {row.id.hex: row for row in versions(side.bucket)}
        for row in side.rows:
            if row.id.hex not in rows:
                version = self.versions[row.id.hex]
                assert version in side.other.has_held | side.other.deleted or not (
                    version.home is side and version.is_selected
                ), f"lifecycle deleted the only copy of {version.id}"
                self._removed(side, version)
                if row.is_marker and row.is_latest:
                    side.expired_markers.add(version)
        for id_, row in rows.items():
            if id_ not in self.versions:
                self._add(Version(id_, row.key, True, side, {side: {}}, is_lifecycles=True))
        return rule

    def work(self, side, rounds=None):
        """Run the jobs, for one round or until what is refused counts as failed."""
        if side.needs_backfill and side.rule and side.rule["existing_objects"]:
            tags = {row.id.hex: row.tags for row in side.rows}
            for version in side.holds:
                if version.home is side and not version.is_selected:
                    expected, version.tags[side] = version.tags[side], tags[version.id]
                    version.is_selected = side.wants(version)
                    version.tags[side] = expected
                    if version not in side.other.has_held:
                        version.tags[side.other] = expected
        side.needs_backfill = False
        for _ in range(rounds or self.chance.choice((1, 1, 3))):
            run(side.bucket)

    def rebuild(self, side):
        side.region.rebuild()

    # The model.

    def _s3(self, side, method, target, body=b"", headers=None):
        answer = side.region.api.s3(method, f"/{side.bucket}/{target}", body, headers)
        assert answer.status < 300, answer.body
        return dict(answer.headers).get(b"x-amz-version-id", b"").decode()

    def _pick(self, among):
        among = set(among)
        listed = [one for one in self.versions.values() if one in among]
        return self.chance.choice(listed[-6:]) if listed else None

    def _created(self, side, key, tags, id_, is_marker):
        version = Version(id_, key, is_marker, side, {side: tags, side.other: tags})
        version.is_selected = side.wants(version)
        self._add(version)
        return key, id_, tags, version.is_selected

    def _add(self, version):
        self.versions[version.id] = version
        version.home.holds.add(version)
        version.home.has_held.add(version)

    def _removed(self, side, version):
        side.holds.remove(version)
        side.deleted.add(version)
        side.expired_markers.discard(version)

    def _unlinked(self, side):
        """The backlog is dropped, so what it held may or may not have taken effect."""
        side.rule = None
        side.other.expired_markers -= side.other.doomed
        side.other.deleted |= side.other.doomed - side.other.holds
        side.other.doomed.clear()
        for version in self.versions.values():
            version.is_selected &= version.home is not side
            if not version.is_marker:
                version.tags["is_unsure"] = True

    def _check_holdings(self, side):
        found = {self.versions[row.id.hex] for row in side.rows}
        for version in side.holds - found:
            assert version in side.doomed, f"{side.region.name} lost {version.id}"
            self._removed(side, version)
        for version in found - side.holds:
            if version.is_marker and version in side.deleted:
                assert version in side.expired_markers, version.id
                side.deleted.remove(version)
                side.expired_markers.discard(version)
            else:
                assert version not in side.deleted, f"{version.id} is back in {side.region.name}"
                assert version.is_selected, f"no rule sent {version.id}"
        side.holds = found
        side.has_held |= found

    def _check_statuses(self, side):
        for row in side.rows:
            version = self.versions[row.id.hex]
            assert not (version.is_lifecycles and row.replication), f"{version.id} is queued"
            if row.replication == "COMPLETED":
                assert version in side.other.has_held | side.other.deleted, f"{version.id} lies"
            if row.is_latest and not row.is_marker:
                hiding = [
                    marker
                    for marker in side.expired_markers - side.doomed
                    if (marker.key, marker.home) == (version.key, version.home)
                    and marker.id > version.id
                    and marker.is_selected
                ]
                assert not hiding, f"the deleted {version.id} is current in {side.region.name}"

    def _finish(self):
        for side in self.sides:
            side.fault, side.refuses = "", set()
        for side in self.sides * 2:
            self._step(self.work, side)
        for side in self.sides:
            sent = {one for one in side.other.holds if one.home is side.other and one.is_selected}
            assert sent - side.deleted - side.doomed <= side.holds
            assert not side.holds & side.doomed
            with side.region.entered():
                self._check_settled(side)
        first, second = ([row.id for row in side.rows] for side in self.sides)
        assert [one for one in first if one in second] == [one for one in second if one in first]

    def _check_settled(self, side):
        assert not Transfer.objects.filter(link__bucket__name=side.bucket).exists()
        for row in side.rows:
            version = self.versions[row.id.hex]
            assert row.replication not in ("PENDING", "FAILED")
            if "is_unsure" not in version.tags and version in side.other.holds:
                assert row.tags == version.tags[side], version.id
        for one in Link.objects.filter(bucket_id=control.get(side.bucket).id):
            links.verify(one, actor="test")
            run()
            one.refresh_from_db()
            missing = {f["version"] for f in one.report["findings"] if f["problem"] == "missing"}
            selected = {one for one in side.holds if one.home is side and one.is_selected}
            assert missing == {version.id for version in selected - side.other.holds}
