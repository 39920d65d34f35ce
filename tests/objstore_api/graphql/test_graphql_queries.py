"""What GraphQL queries return, and to whom."""

import re
from uuid import uuid4

import pytest

from objstore_core.base.db.pools import Lanes
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import USAGE
from objstore_core.jobs.enqueue import enqueue
from storage_nodes.models import Drive, Node, Zone
from tests.support.in_process.aws import allow
from tests.support.in_process.graphql import codes, data, in_bucket, of_bucket, send
from tests.support.repository import REPOSITORY

TAGGED = {"x-amz-tagging": "team=red"}


def put(api, bucket, key, body=b"x", headers=None):
    return api.put(f"buckets/{bucket}/objects/{key}", body, headers=headers, expect=200).json()


def walk(api, bucket, field, selection, arguments=""):
    """Every node, in pages of two."""
    query = f"""query ($after: String) {{ bucket(name: "{bucket}") {{
        page: {field}(first: 2, after: $after {arguments}) {{
            nodes {{ {selection} }} pageInfo {{ hasNextPage endCursor }} }} }} }}"""
    nodes, after = [], None
    while True:
        page = data(api, query, after=after)["bucket"]["page"]
        nodes += page["nodes"]
        after = page["pageInfo"]["endCursor"]
        if not page["pageInfo"]["hasNextPage"]:
            return nodes


def test_a_tenant_lists_its_own_buckets(api, other):
    names = sorted(api.new_bucket() for _ in range(3))
    other.new_bucket()
    query = """query ($after: String) { buckets(first: 2, after: $after) {
        edges { cursor node { name } } pageInfo { hasNextPage hasPreviousPage } } }"""

    first = data(api, query)["buckets"]
    rest = data(api, query, after=first["edges"][0]["cursor"])["buckets"]

    assert [edge["node"]["name"] for edge in first["edges"]] == names[:2]
    assert first["pageInfo"] == {"hasNextPage": True, "hasPreviousPage": False}
    assert [edge["node"]["name"] for edge in rest["edges"]] == names[1:]
    assert rest["pageInfo"] == {"hasNextPage": False, "hasPreviousPage": True}


def test_objects_are_paged_with_folders_and_details(api, bucket):
    headers = TAGGED | {"x-amz-meta-city": "Köln".encode().decode("latin-1")}
    stored = put(api, bucket, "a/ä 1", b"12345", headers | {"content-type": "text/plain"})
    for key in ("a/2", "a/b/3", "c"):
        put(api, bucket, key)

    assert [node["key"] for node in walk(api, bucket, "objects", "key")] == [
        "a/2", "a/b/3", "a/ä 1", "c",
    ]  # fmt: skip
    page = of_bucket(
        api, bucket, 'objects(prefix: "a/", delimiter: "/") { prefixes nodes { key } }'
    )
    assert page == {"prefixes": ["a/b/"], "nodes": [{"key": "a/2"}, {"key": "a/ä 1"}]}
    fields = "{ size etag lastModified storageClass tags metadata contentType }"
    expected = {
        "size": 5,
        "etag": stored["etag"],
        "lastModified": stored["last_modified"],
        "storageClass": "STANDARD",
        "tags": {"team": "red"},
        "metadata": {"city": "Köln"},
        "contentType": "text/plain",
    }
    assert of_bucket(api, bucket, f'object(key: "a/ä 1") {fields}') == expected
    assert of_bucket(api, bucket, f'objects(prefix: "a/ä") {{ nodes {fields} }}')["nodes"] == [
        expected
    ]


def test_a_size_may_exceed_32_bits(api, bucket):
    put(api, bucket, "large")
    grow = "UPDATE version SET size = %s FROM bucket b WHERE b.id = bucket_id AND b.name = %s"
    statements.changed(grow, 5 << 40, bucket)

    assert of_bucket(api, bucket, "objects { nodes { size } }")["nodes"] == [{"size": 5 << 40}]
    for bound in (2**33, f'"{2**33}"'):
        assert of_bucket(api, bucket, f"search(minSize: {bound}) {{ nodes {{ key }} }}")["nodes"]


def test_each_version_has_its_own_tags(api, bucket):
    put(api, bucket, "k", headers={"x-amz-tagging": "n=null"})
    api.put(f"buckets/{bucket}/versioning", {"enabled": True}, expect=200)
    second = put(api, bucket, "k", headers={"x-amz-tagging": "n=2"})["version_id"]
    api.delete(f"buckets/{bucket}/objects/k", expect=204)
    put(api, bucket, "l")

    nodes = walk(api, bucket, "versions", "versionId isDeleteMarker tags", 'key: "k"')

    assert [(node["isDeleteMarker"], node["tags"]) for node in nodes] == [
        (True, None), (False, {"n": "2"}), (False, {"n": "null"}),
    ]  # fmt: skip
    assert [node["versionId"] for node in nodes[1:]] == [second, "null"]
    assert of_bucket(api, bucket, f'object(key: "k", versionId: "{second}") {{ tags }}') == {
        "tags": {"n": "2"}
    }
    assert codes(api, in_bucket(bucket, 'object(key: "k") { size }')) == ["NoSuchKey"]


def test_the_queries_for_a_page_with_tags_do_not_grow_with_it(api, bucket, monkeypatch):
    for number in range(30):
        put(api, bucket, str(number), headers=TAGGED)
    sent, fetch = [], Lanes.fetch

    def counting(self, lane, statement, *args, **kwargs):
        sent.append(statement)
        return fetch(self, lane, statement, *args, **kwargs)

    def count(first):
        sent.clear()
        page = of_bucket(api, bucket, f"objects(first: {first}) {{ nodes {{ tags metadata }} }}")
        assert page["nodes"] == [{"tags": {"team": "red"}, "metadata": {}}] * first
        return len(sent)

    monkeypatch.setattr(Lanes, "fetch", counting)
    count(1)
    assert 2 <= count(30) == count(1)


def test_details_are_null_where_a_policy_denies_them(api, bucket):
    for key in ("open", "secret"):
        put(api, bucket, key, headers=TAGGED | {"x-amz-meta-a": "b"})
    put(api, bucket, "untagged")
    deny = {"Effect": "Deny", "Action": "s3:Get*", "Resource": f"arn:aws:s3:::{bucket}/secret"}
    only_red = {"StringEquals": {"s3:ExistingObjectTag/team": "red"}}
    user = api.new_user(
        allow(["s3:ListBucket", "s3:GetObject"]),
        allow("s3:GetObjectTagging", Condition=only_red),
        deny,
    )

    assert of_bucket(user, bucket, "objects { nodes { tags metadata } }")["nodes"] == [
        {"tags": {"team": "red"}, "metadata": {"a": "b"}},
        {"tags": None, "metadata": None},
        {"tags": None, "metadata": {}},
    ]


def test_a_denied_field_leaves_the_others(api, bucket):
    put(api, bucket, "a/1")
    user = api.new_user(allow("s3:ListBucket", Condition={"StringLike": {"s3:prefix": "a/*"}}))
    selection = 'a: objects(prefix: "a/") { nodes { key } } all: objects { nodes { key } }'

    status, document = send(user, in_bucket(bucket, selection))

    assert status == 200
    assert document["data"] == {"bucket": {"a": {"nodes": [{"key": "a/1"}]}, "all": None}}
    [error] = document["errors"]
    assert error["path"] == ["bucket", "all"]
    assert error["extensions"] == {"code": "AccessDenied", "status": 403}


@pytest.mark.parametrize(
    "selection",
    [
        "name",
        "usage { bytes }",
        "objects { nodes { key } }",
        "versions { nodes { key } }",
        "search { nodes { key } }",
        'object(key: "k") { tags }',
        "settings { limits { usedBytes } }",
    ],
)
def test_another_tenant_sees_nothing_of_a_bucket(api, other, bucket, selection):
    put(api, bucket, "k")
    assert codes(api, in_bucket(bucket, selection)) == []
    assert codes(other, in_bucket(bucket, selection)) == ["AccessDenied"]
    for missing in ("absent", "", f"{bucket}/objects"):
        assert codes(api, in_bucket(missing, selection)) == ["NoSuchBucket"]


def test_search_takes_rests_filters(api, bucket):
    put(api, bucket, "red.txt", headers=TAGGED)
    put(api, bucket, "plain.txt")
    selection = 'search(tag: "team=red", modifiedAfter: "2020-01-01") { nodes { key tags } }'

    assert of_bucket(api, bucket, selection)["nodes"] == [
        {"key": "red.txt", "tags": {"team": "red"}}
    ]
    _, document = send(api, in_bucket(bucket, "search(minSize: -1) { nodes { key } }"))
    assert document["errors"][0]["message"].startswith("minSize: ")


def test_settings_are_those_of_rest(api, other, versioned):
    api.put(f"buckets/{versioned}/tags", {"tags": {"stage": "live"}}, expect=200)
    rules = api.put(f"buckets/{versioned}/lifecycle", {"rules": [{"expiration_days": 3}]}).json()
    api.put(f"buckets/{versioned}/encryption", {"algorithm": "AES256"}, expect=200)
    selection = """settings {
        versioning { enabled status maxVersions } tags isPublic ownership lifecycle
        publicAccessBlock { blockPublicAcls } storage { storagePolicy ack followsDefault }
        encryption { algorithm keyId bucketKey } objectLock { enabled }
        limits { quotaBytes usedBytes }
        acl policy cors website logging notifications replication }"""

    shown = of_bucket(api, versioned, selection)

    assert shown["versioning"] == {"enabled": True, "status": "Enabled", "maxVersions": None}
    assert (shown["tags"], shown["lifecycle"], shown["cors"]) == ({"stage": "live"}, rules, None)
    assert (shown["isPublic"], shown["encryption"]["algorithm"]) == (False, "AES256")
    assert shown["limits"] == {"quotaBytes": None, "usedBytes": 0}
    assert shown["acl"] == api.get(f"buckets/{versioned}/acl").json()
    assert codes(other, in_bucket(versioned, selection)) == ["AccessDenied"] * len(shown)


def test_only_an_operator_sees_other_tenants(api, bucket, operator):
    selection = (
        "{ name accountId usage { objects } limits { rateLimit } buckets { nodes { name } } }"
    )
    query = f'{{ tenant(name: "{api.tenant.name}") {selection} }}'
    own = data(api, f"{{ tenant {selection} }}")

    assert own["tenant"]["buckets"]["nodes"] == [{"name": bucket}]
    assert data(operator, query) == own
    assert codes(operator.new_token(role="tenant_admin"), query) == ["AccessDenied"]
    assert data(api, "{ tenants { nodes { name } } usage { nodes { bucket bytes } } }") == {
        "tenants": {"nodes": [{"name": api.tenant.name}]},
        "usage": {"nodes": [{"bucket": bucket, "bytes": 0}]},
    }
    as_tenant = {"X-Objstore-Tenant": api.tenant.name}
    assert send(operator, f"{{ tenant {selection} }}", headers=as_tenant)[1]["data"] == own


def test_jobs_and_the_cluster_are_for_operators(api, operator):
    enqueue(USAGE, "shown")
    node = Node.objects.create(id=uuid4(), name="n", zone=Zone.objects.create(name="z"))
    Drive.objects.create(uuid=uuid4(), node=node, path="/d", size_bytes=2**40)
    job_fields = "id type subject state done total ratePerS etaS attempts lastError runAt finished"
    query = f"""{{ jobs(type: "usage") {{ nodes {{ {job_fields} created }} }}
        cluster {{ storageNodes {{ nodes {{ id name zone state address lastSeen }} }}
          drives(node: "n") {{
            nodes {{ id uuid path state reason weight sizeBytes drainedAt }} }} }} }}"""

    shown = data(operator, query)

    [job] = [one for one in shown["jobs"]["nodes"] if one["subject"] == "shown"]
    assert data(operator, f'{{ job(id: "{job["id"]}") {{ state }} }}')["job"] == {"state": "ready"}
    assert [one["sizeBytes"] for one in shown["cluster"]["drives"]["nodes"]] == [2**40]
    assert codes(api, query) == ["AccessDenied"] * 3
    assert codes(api, "{ cluster { status } }") == ["AccessDenied"]
    assert codes(operator, '{ job(id: "7") { id } }') == ["NoSuchEntity"]


def test_the_manuals_examples_run(api):
    manual = (REPOSITORY / "docs" / "graphql.md").read_text()
    api.put("buckets/photos", expect=201)
    put(api, "photos", "2024/cat.jpg")
    examples = re.findall(r"```graphql\n(.*?)```", manual, re.DOTALL)
    assert len(examples) >= 2
    for example in examples:
        assert data(api, example)
