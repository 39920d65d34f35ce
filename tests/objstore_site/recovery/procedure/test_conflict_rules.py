"""One table of cases, and seeded histories, through every engine that merges that kind of state.

A case has each side's edits in order. Recovery and cells merge locks and policies, the directory
merges policies, and replication merges locks.
"""

import json
import random
from datetime import timedelta
from functools import partial

import pytest

from buckets import control
from buckets.models import Bucket, BucketDocument
from objects.models import Version
from objstore_core.base import clock
from objstore_core.django_helpers import statements
from objstore_core.tenants import accounts
from objstore_core.tenants.iam.models import IamRole, ManagedPolicy
from objstore_core.tenants.models import AccountUser
from objstore_features.namespace.directory import tables, unsent
from objstore_features.namespace.mirror import settings, settings_merge
from objstore_features.namespace.models import Holding
from tests.objstore_site.recovery.procedure.test_merging import change
from tests.objstore_site.recovery.procedure.test_protection import ALLOW, DENY, policy

NOW = clock.now().replace(microsecond=0)
G, C = "GOVERNANCE", "COMPLIANCE"
RULES = {
    "a": ALLOW,
    "b": ALLOW | {"Action": "s3:PutObject"},
    "X": DENY,
    "Y": DENY | {"Action": "s3:DeleteObject"},
    "Z": DENY | {"Action": "s3:ListBucket"},
}
# The winner's edits, the loser's, and the result.
LOCKS = [
    ([(G, 3650)], [(C, 1)], (C, 3650)),
    ([(C, 1)], [(G, 3650)], (C, 3650)),
    ([(G, 1)], [(C, 5)], (C, 5)),
    ([(C, 5)], [(G, 1)], (C, 5)),
    ([(G, 1)], [(G, 5)], (G, 5)),
    ([(C, -1)], [(G, 5)], (G, 5)),
    ([(G, 5)], [(C, -1)], (G, 5)),
    ([], [(G, 5)], (G, 5)),
]
POLICIES = [(["a"], ["bX"], "aX"), (["aX"], ["b"], "aX"), (["X"], ["XY"], "XY")]


def seeded_locks(chance):
    sides = [
        [(mode, days) for days in sorted(chance.sample(range(1, 99), chance.randint(1, 3)))]
        for mode in chance.choices([G, C], k=2)
    ]
    modes, days = zip(*(side[-1] for side in sides), strict=True)
    return *sides, (C if C in modes else G, max(days))


def seeded_policies(chance):
    ours, theirs = (["".join(chance.sample([*RULES], 2)) for _ in range(2)] for _ in range(2))
    return ours, theirs, ours[-1] + "".join(n for n in theirs[-1] if n not in "ab" + ours[-1])


LOCKS += [seeded_locks(random.Random(seed)) for seed in range(10)]
POLICIES += [seeded_policies(random.Random(seed)) for seed in range(6)]


def lock(mode, days):
    return {"lock_mode": mode, "lock_until": (NOW + timedelta(days=days)).isoformat()}


def set_locks(source, bucket, side):
    for number, case in enumerate(LOCKS):
        for edit in case[side]:
            change(source, bucket, f"{number:02}", lock(*edit))


def locks():
    return [(one.lock_mode, (one.lock_until - NOW).days) for one in Version.objects.order_by("key")]


@pytest.fixture
def locked(source):
    bucket = source.bucket("Enabled")
    for number in range(len(LOCKS)):
        source.do(bucket, "put", f"{number:02}", b"1")
    return bucket


def send_locks(source, bucket, call):
    set_locks(source, bucket, 0)
    for number, (_, theirs, _) in enumerate(LOCKS):
        query = f"SELECT {call} FROM version v, jsonb_populate_record(v, %s) sent WHERE v.key = %s"
        statements.rows(query, json.dumps(lock(*theirs[-1])), f"{number:02}")


def test_locks_in_a_recovery(source, copy, locked):
    copy.fork()
    set_locks(source, locked, 1)
    with copy.in_copy(locked) as own:
        set_locks(source, own, 0)

    copy.recover()

    with copy.in_copy():
        assert locks() == [merged for *_, merged in LOCKS]


def test_governance_that_one_side_replaced_does_not_extend_its_compliance(source, copy):
    bucket = source.bucket("Enabled")
    source.do(bucket, "put", "key", b"1")
    change(source, bucket, "key", lock(G, 3650))
    copy.fork()
    source.do(bucket, "put", "other", b"1")
    copy.sql("SELECT mirror_amend(v, %s) FROM version v", json.dumps(lock(C, 1)))

    copy.recover()

    assert copy.column("SELECT max(lock_until) FROM version") == [NOW + timedelta(days=1)]


def test_locks_between_cells(source, locked):
    send_locks(source, locked, "mirror_merge_lock(v, sent, NULL)")

    assert locks() == [merged for *_, merged in LOCKS]


def test_a_replica_takes_a_lock_that_covers_its_own_and_otherwise_keeps_that(source, locked):
    send_locks(source, locked, "merge_lock(v, sent)")

    assert locks() == [both if both == theirs[-1] else ours[-1] for ours, theirs, both in LOCKS]


def text(letters):
    return policy(*(RULES[letter] for letter in letters))


def letters(document):
    listed = json.loads(document)["Statement"]
    return "".join(name for one in listed for name, rule in RULES.items() if rule == one)


@pytest.fixture
def holders(source):
    """For each case, everything that can hold a policy."""
    accounts.create_tenant("acme")
    tenant = accounts.find_tenant("acme")
    for number in range(len(POLICIES)):
        named = {"tenant": tenant, "name": f"case-{number}"}
        control.create(tenant.id, named["name"], region="r")
        AccountUser.objects.create(**named, policy={})
        IamRole.objects.create(**named, trust_policy="{}")
        ManagedPolicy.objects.create(**named, versions={"v1": {"document": "{}"}})


def set_policies(side):
    for number, case in enumerate(POLICIES):
        name = f"case-{number}"
        put = partial(control.put_document, Bucket.objects.get(name=name).id)
        put(
            "public_access",
            json.dumps({"block_public_acls": not side, "ignore_public_acls": bool(side)}),
        )
        for body in map(text, case[side]):
            put("policy", body)
            AccountUser.objects.filter(name=name).update(
                policy=json.loads(body), inline_policies={"p": body}, suspended=bool(side)
            )
            IamRole.objects.filter(name=name).update(trust_policy=body)
            ManagedPolicy.objects.filter(name=name).update(versions={"v1": {"document": body}})


def check_buckets():
    for number, (*_, merged) in enumerate(POLICIES):
        documents = BucketDocument.objects.filter(bucket__name=f"case-{number}")
        assert letters(documents.get(kind="policy").body) == merged
        assert all(json.loads(documents.get(kind="public_access").body).values())


def check_identities():
    for number, (*_, merged) in enumerate(POLICIES):
        user, role, managed = (
            model.objects.get(name=f"case-{number}")
            for model in (AccountUser, IamRole, ManagedPolicy)
        )
        own = json.dumps(user.policy), user.inline_policies["p"]
        assert [*map(letters, (*own, role.trust_policy, managed.document))] == [merged] * 4
        assert user.suspended


def test_policies_in_a_recovery(copy, holders):
    copy.fork()
    set_policies(1)
    with copy.in_copy():
        set_policies(0)

    copy.recover()

    with copy.in_copy():
        check_buckets()
        check_identities()


def test_policies_between_cells(holders):
    sent = {one: settings_merge.digests(settings.export(one)) for one in Bucket.objects.all()}
    set_policies(1)
    theirs = {bucket: settings.export(bucket) for bucket in sent}
    set_policies(0)

    for bucket, digests in sent.items():
        Holding.objects.create(pk=bucket.pk)
        for _ in range(2):  # a merge is repeated if its answer is lost
            settings_merge.merge_settings("west", theirs[bucket], digests, None)

    check_buckets()


def test_policies_in_the_directory(holders):
    set_policies(1)
    changes = [
        unsent.Change(table.name, row["id"], row, False, True)
        for table in map(tables.Table, ("account_user", "iam_role", "iam_policy"))
        for row in tables.read(table)
    ]
    set_policies(0)

    for _ in range(2):
        unsent.apply("west", changes, is_successor=False)

    check_identities()


@pytest.mark.parametrize("side", ["winner", "loser"])
def test_the_directory_keeps_only_the_denials_of_a_policy_that_one_side_has(holders, side):
    user, managed = (model.objects.get(name="case-0") for model in (AccountUser, ManagedPolicy))
    ManagedPolicy.objects.filter(pk=managed.pk).update(versions={"v1": {"document": text("aX")}})
    [row] = tables.read(tables.Table("account_user"), [str(user.id)])
    if side == "loser":
        row["attached_policies"] = [managed.arn]
    else:
        AccountUser.objects.filter(pk=user.pk).update(attached_policies=[managed.arn])
    attachment = unsent.Change("account_user", row["id"], row, False, True)

    for _ in range(2):
        unsent.apply("west", [attachment], is_successor=False)

    user.refresh_from_db()
    assert (user.attached_policies, letters(user.inline_policies["merged-denials"])) == ([], "X")
