"""What a restore to an earlier time keeps is still replicated."""

import pytest

from buckets import control
from buckets.configuration.replication import ReplicationConfiguration, ReplicationRule
from buckets.models import Bucket
from objstore_core.base.errors import ConfigurationError
from objstore_core.django_helpers import statements
from objstore_core.tenants import accounts
from objstore_features.namespace.models import Namespace
from objstore_features.replication.models import Link, PlainReplica, Remote, Transfer
from objstore_features.replication.transfers import backlog
from tests.objstore_site.recovery.procedure.test_merging import HOLD, change

DESTINATION = "arn:objstore:s3:west::copy"
REMOTE = {"endpoint": "https://west.example", "secret": b"", "is_objstore": False}
BACKLOG = "SELECT key, action FROM replication_transfer ORDER BY id"
SOURCES = "SELECT name FROM bucket b JOIN replication_link l ON l.bucket_id = b.id"
SELECTED = (
    "SELECT key FROM version v JOIN replication_selection s ON s.version_id = v.id ORDER BY 1"
)


def replicate(bucket, *destinations, **options):
    """Set the rules as a request would. A name stands for a local bucket."""
    bucket_id = control.get(bucket.bucket).id
    arns = [one if ":" in one else f"arn:aws:s3:::{one}" for one in destinations or [DESTINATION]]
    rules = [ReplicationRule(id=str(n), destination=arn, **options) for n, arn in enumerate(arns)]
    control.put_document(bucket_id, "replication", ReplicationConfiguration(rules=rules).dumps())
    Link.objects.filter(bucket_id=bucket_id).exclude(destination__in=arns).delete()
    remote, _ = Remote.objects.get_or_create(name="west", defaults=REMOTE)
    for arn in arns:
        is_remote = arn == DESTINATION
        Link.objects.get_or_create(
            bucket_id=bucket_id, destination=arn, remote=remote if is_remote else None
        )


def stop(bucket):
    bucket_id = control.get(bucket.bucket).id
    control.delete_document(bucket_id, "replication")
    Link.objects.filter(bucket_id=bucket_id).delete()


def recreate(name):
    tenant = control.get(name).tenant_id
    Bucket.objects.filter(name=name).delete()
    control.create(tenant, name, region="us-east-1")


def of_another_tenant(source):
    bucket = source.bucket("Enabled")
    accounts.create_tenant("rival")
    Bucket.objects.filter(name=bucket.bucket).update(tenant=accounts.find_tenant("rival"))
    return bucket


def destinations(copy):
    """Those of the rules, which must also be those of the links."""
    bodies = copy.column("SELECT body FROM bucket_document WHERE kind = 'replication'")
    found = sorted(
        arn for body in bodies for arn in ReplicationConfiguration.loads(body).destinations
    )
    assert sorted(copy.column("SELECT destination FROM replication_link")) == found
    return found


def put(source, bucket, key, *, is_held=False):
    source.do(bucket, "put", key, b"1")
    if is_held:
        change(source, bucket, key, HOLD)


def deliver(key):
    sent = Transfer.objects.filter(key=key)
    first = sent.first()
    sent.delete()
    PlainReplica.objects.create(link=first.link, identity=first.version_id, remote_id=key)
    backlog.set_status([first.version_id])


@pytest.mark.parametrize("restores_access", [False, True])
def test_kept_versions_and_locks_stay_in_the_backlog(source, copy, restores_access):
    replicate(bucket := source.bucket("Enabled"))
    for key in ("held later", "waiting"):
        put(source, bucket, key)
    deliver("held later")
    copy.fork()
    change(source, bucket, "held later", HOLD)
    put(source, bucket, "lost")
    put(source, bucket, "sent", is_held=True)
    deliver("sent")
    put(source, bucket, "unsent", is_held=True)

    copy.restore(restores_access=restores_access)

    assert copy.sql(BACKLOG) == [
        ("waiting", "put"),
        ("held later", "amend"),
        ("unsent", "put"),
        ("unsent", "amend"),
    ]
    assert copy.column(SELECTED) == ["held later", "sent", "unsent", "waiting"]
    assert copy.column("SELECT replication FROM version WHERE key = 'unsent'") == ["PENDING"]
    replicas = copy.column("SELECT remote_id FROM replication_plain_replica ORDER BY 1")
    assert replicas == ["held later", "sent"]


def test_a_kept_transfer_replaces_none_that_has_its_number(source, copy):
    replicate(bucket := source.bucket("Enabled"))
    copy.fork()
    put(source, bucket, "unsent", is_held=True)
    with copy.in_copy(bucket) as same_bucket:
        put(source, same_bucket, "own")

    copy.restore()

    assert copy.sql(BACKLOG) == [("own", "put"), ("unsent", "put"), ("unsent", "amend")]
    assert copy.column(SELECTED) == ["own", "unsent"]
    with copy.in_copy(bucket) as same_bucket:
        put(source, same_bucket, "next")
    assert copy.sql(BACKLOG)[-1] == ("next", "put")


def test_a_kept_acl_stays_in_the_backlog(source, copy):
    replicate(bucket := source.bucket("Enabled"))
    put(source, bucket, "shared")
    statements.changed("UPDATE version SET acl = 'public-read'")
    deliver("shared")
    copy.fork()
    change(source, bucket, "shared", {"acl": "private"})

    copy.restore()

    assert copy.sql(BACKLOG) == [("shared", "amend")]
    state = "SELECT acl, amended_at FROM version"
    assert copy.sql(state) == statements.rows(state)


@pytest.mark.parametrize("loses_remote", [False, True])
def test_a_kept_bucket_has_its_rules_only_with_their_destinations(source, copy, loses_remote):
    source.bucket("")
    copy.fork()
    replicate(bucket := source.bucket("Enabled"))
    put(source, bucket, "unsent", is_held=True)

    said = " ".join(copy.restore(restores_access=loses_remote).kept)

    rules = copy.column("SELECT kind FROM bucket_document WHERE kind = 'replication'")
    links = copy.column("SELECT destination FROM replication_link")
    status = copy.column("SELECT replication FROM version")
    assert ("loses its replication rules" in said) == loses_remote
    assert (f"The replication of the bucket {bucket.bucket} stays." in said) != loses_remote
    if loses_remote:
        assert (rules, links, status, copy.sql(BACKLOG)) == ([], [], [None], [])
    else:
        assert (rules, links, status) == (["replication"], [DESTINATION], ["PENDING"])
        assert copy.sql(BACKLOG) == [("unsent", "put"), ("unsent", "amend")]


@pytest.mark.parametrize("is_replaced", [False, True])
@pytest.mark.parametrize("age", ["new bucket", "new rule", "old rule"])
def test_nothing_later_is_sent_to_an_older_bucket_of_the_same_name(source, copy, age, is_replaced):
    name = source.bucket("Enabled").bucket
    if age != "new bucket":
        replicate(bucket := source.bucket("Enabled"), name if age == "old rule" else DESTINATION)
    copy.fork()
    if is_replaced:
        recreate(name)
    if age == "new bucket":
        bucket = source.bucket("Enabled")
    if age != "old rule":
        replicate(bucket, name)
    put(source, bucket, "secret", is_held=True)

    said = " ".join(copy.restore().kept)

    assert copy.sql(BACKLOG) == ([] if is_replaced else [("secret", "put"), ("secret", "amend")])
    assert (f"replication verify {bucket.bucket} --repair --all" in said) == is_replaced
    assert destinations(copy) == ([] if is_replaced else [f"arn:aws:s3:::{name}"])
    assert ("loses its replication rules" in said) == is_replaced


@pytest.mark.parametrize("edit", ["deleted", "narrowed", "none", "source deleted"])
def test_a_rule_that_comes_back_sends_nothing_to_a_newer_bucket_of_the_same_name(
    source, copy, edit
):
    name = source.bucket("Enabled").bucket
    replicate(bucket := source.bucket("Enabled"), name)
    bucket_id, arn = control.get(bucket.bucket).id, f"arn:aws:s3:::{name}"
    copy.fork()
    if edit == "deleted":
        control.delete_document(bucket_id, "replication")
        Link.objects.all().delete()
    elif edit == "source deleted":
        Bucket.objects.filter(id=bucket_id).delete()
    elif edit == "narrowed":
        rules = ReplicationConfiguration([ReplicationRule(destination=arn, prefix="press/")])
        control.put_document(bucket_id, "replication", rules.dumps())
    Bucket.objects.filter(name=name).delete()
    put(source, namesake := source.bucket("Enabled"), "locked", is_held=True)
    Bucket.objects.filter(name=namesake.bucket).update(name=name)

    said = " ".join(copy.restore(restores_access="deleted" in edit).kept)

    assert destinations(copy) == []
    assert f"loses its replication rules for {arn}" in said


@pytest.mark.parametrize("is_narrowed", [False, True])
def test_only_the_present_rules_follow_a_remote_to_a_new_server(source, copy, is_narrowed):
    replicate(bucket := source.bucket("Enabled"))
    copy.fork()
    if is_narrowed:
        rules = ReplicationConfiguration(
            [ReplicationRule(destination=DESTINATION, prefix="press/")]
        )
        control.put_document(control.get(bucket.bucket).id, "replication", rules.dumps())
    Remote.objects.update(endpoint="https://new.example")

    copy.restore()

    assert destinations(copy) == ([] if is_narrowed else [DESTINATION])


@pytest.mark.parametrize("restores_access", [False, True])
def test_a_deleted_bucket_comes_back_with_no_rule_that_does_nothing(source, copy, restores_access):
    replicate(bucket := source.bucket("Enabled"))
    copy.fork()
    Bucket.objects.filter(name=bucket.bucket).delete()

    said = " ".join(copy.restore(restores_access=restores_access).kept)

    assert destinations(copy) == ([DESTINATION] if restores_access else [])
    assert ("loses its replication rules" in said) != restores_access


def test_a_destination_that_was_deleted_comes_back_with_its_rule(source, copy):
    name = source.bucket("Enabled").bucket
    replicate(source.bucket("Enabled"), name)
    copy.fork()
    Bucket.objects.filter(name=name).delete()

    copy.restore()

    assert destinations(copy) == [f"arn:aws:s3:::{name}"]


def test_a_destination_that_is_gone_costs_the_others_nothing(source, copy):
    replicate(bucket := source.bucket("Enabled"), DESTINATION, source.bucket("Enabled").bucket)
    put(source, bucket, "waiting")
    copy.fork()
    replicate(bucket, DESTINATION, source.bucket("Enabled").bucket)

    copy.restore()

    assert destinations(copy) == [DESTINATION]
    assert copy.sql(BACKLOG) == [("waiting", "put")]
    assert copy.column("SELECT count(*) FROM replication_resync") == [1]


def test_nothing_later_is_sent_to_the_former_server_of_a_remote(source, copy):
    replicate(bucket := source.bucket("Enabled"))
    copy.fork()
    Remote.objects.update(endpoint="https://new.example")
    put(source, bucket, "secret", is_held=True)

    said = " ".join(copy.restore(restores_access=True).kept)

    assert (destinations(copy), copy.sql(BACKLOG)) == ([DESTINATION], [])
    assert "The remote west leads to its former server again" in said
    assert "has not been replicated" in said


def test_the_restore_names_a_bucket_whose_later_rule_goes_back(source, copy):
    bucket = source.bucket("Enabled")
    copy.fork()
    replicate(bucket)
    put(source, bucket, "unsent", is_held=True)

    said = " ".join(copy.restore().kept)

    assert f"Some of what stays in {bucket.bucket} has not been replicated." in said
    assert copy.column("SELECT replication FROM version") == [None]


def share(bucket):
    control.put_document(control.get(bucket.bucket).id, "cell_role", "home")
    Namespace.objects.create(cell="east")


@pytest.mark.parametrize("is_remote_older", [False, True])
def test_a_shared_bucket_keeps_its_remote_when_access_goes_back(source, copy, is_remote_older):
    bucket = source.bucket("Enabled")
    if is_remote_older:
        replicate(bucket)
    copy.fork()
    replicate(bucket)
    Remote.objects.update(endpoint="https://new.example")
    put(source, bucket, "unsent")
    share(bucket)

    copy.restore(restores_access=True)

    assert (destinations(copy), copy.sql(BACKLOG)) == ([DESTINATION], [("unsent", "put")])
    assert copy.column("SELECT endpoint FROM remote") == ["https://new.example"]


def test_access_does_not_go_back_to_another_remote_with_the_name_of_a_shared_buckets(source, copy):
    replicate(bucket := source.bucket("Enabled"))
    copy.fork()
    for model in (Link, Remote):
        model.objects.all().delete()
    replicate(bucket)
    share(bucket)

    with pytest.raises(ConfigurationError, match="a different remote named west"):
        copy.restore(restores_access=True)
    copy.restore()

    assert copy.column("SELECT id FROM remote") == [Remote.objects.get().id]


@pytest.mark.parametrize("is_replaced", [False, True])
def test_a_shared_bucket_sends_nothing_to_an_older_bucket_of_the_same_name(
    source, copy, is_replaced
):
    name, bucket = source.bucket("Enabled").bucket, source.bucket("Enabled")
    copy.fork()
    if is_replaced:
        recreate(name)
    replicate(bucket, name)
    put(source, bucket, "secret")
    share(bucket)

    copy.restore()

    assert destinations(copy) == ([] if is_replaced else [f"arn:aws:s3:::{name}"])
    assert copy.sql(BACKLOG) == ([] if is_replaced else [("secret", "put")])


@pytest.mark.parametrize("is_widened", [False, True])
def test_a_shared_buckets_deleted_destination_returns_only_to_its_own_rules(
    source, copy, is_widened
):
    name = source.bucket("Enabled").bucket
    replicate(bucket := source.bucket("Enabled"), name, prefix="press/")
    copy.fork()
    if is_widened:
        recreate(name)
        replicate(bucket, name)
    Bucket.objects.filter(name=name).delete()
    share(bucket)

    copy.restore()

    assert destinations(copy) == ([] if is_widened else [f"arn:aws:s3:::{name}"])


def test_a_rule_that_comes_back_leaves_a_remote_bucket_to_its_present_tenant(source, copy):
    replicate(former := source.bucket("Enabled"))
    copy.fork()
    stop(former)
    replicate(present := of_another_tenant(source))
    put(source, present, "locked", is_held=True)

    said = " ".join(copy.restore(restores_access=True).kept)

    assert destinations(copy) == [DESTINATION]
    assert copy.column(SOURCES) == [present.bucket]
    assert f"{former.bucket} loses its replication rules" in said
