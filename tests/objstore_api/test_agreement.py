"""S3, REST and explain reach the same decision under generated policies."""

import random
from collections import Counter

from tests.support.in_process import graphql
from tests.support.select import select_bodies

CONDITIONS = [
    {},
    {},
    {},
    {"StringLike": {"s3:prefix": "a/*"}},
    {"NumericLessThan": {"s3:max-keys": "10"}},
    {"Null": {"s3:delimiter": "true"}},
    {"StringEquals": {"s3:x-amz-acl": "private"}},
    {"StringNotEquals": {"s3:x-amz-storage-class": "STANDARD_IA"}},
    {"StringEquals": {"s3:RequestObjectTag/team": "red"}},
    {"StringEquals": {"s3:ExistingObjectTag/team": "red"}},
    {"Bool": {"aws:SecureTransport": "false"}},
    {"Null": {"s3:VersionId": "false"}},
]
ACTIONS = ["s3:*", "s3:Get*", "s3:Put*", "s3:ListBucket", "s3:*Object", "s3:*Version*", "s3:*Acl"]
TAGGED = {"x-amz-tagging": "team=red"}
OPTIONS = {"x-amz-acl": "private", "x-amz-storage-class": "STANDARD_IA"}
# The method, the paths below the bucket in REST and in S3, and the headers.
REQUESTS = [
    ("GET", "objects?prefix=a%2F&limit=5", "?prefix=a%2F&max-keys=5", {}),
    ("GET", "objects?delimiter=-&limit=50", "?delimiter=-&max-keys=50", {}),
    ("GET", "objects/a/kept", "/a/kept", {}),
    ("GET", "objects/a/kept?versionId=null", "/a/kept?versionId=null", {}),
    ("HEAD", "objects/a/absent", "/a/absent", {}),
    ("GET", "object-tags/a/kept", "/a/kept?tagging=", {}),
    ("GET", "object-acl/a/kept", "/a/kept?acl=", {}),
    ("PUT", "objects/a/new", "/a/new", TAGGED),
    ("PUT", "objects/b/new", "/b/new", OPTIONS),
    ("PUT", "objects/b/new", "/b/new", {"x-amz-acl": "public-read"}),
    ("DELETE", "objects/a/new", "/a/new", {}),
    ("DELETE", "objects/b/new?versionId=null", "/b/new?versionId=null", {}),
    ("GET", "acl", "?acl=", {}),
    ("GET", "policy", "?policy=", {}),
    ("DELETE", "cors", "?cors=", {}),
]


def statement(rng, bucket):
    return {
        "Effect": rng.choice(["Allow", "Allow", "Allow", "Deny"]),
        rng.choice(["Action", "Action", "NotAction"]): rng.sample(ACTIONS, 2),
        "Resource": f"arn:aws:s3:::{bucket}" + rng.choice(["", "*", "*", "/*", "/a/*"]),
        "Condition": rng.choice(CONDITIONS),
    }


def test_generated_policies(api, other, bucket):
    rng, allowed, rounds = random.Random(1), Counter(), 30
    api.put(f"buckets/{bucket}/objects/a/kept", headers=TAGGED, expect=200)
    operator = api.new_token(role="operator")
    for _ in range(rounds):
        user = rng.choice([api, api, other]).new_user(*(statement(rng, bucket) for _ in range(3)))
        account = user.tenant.account_id
        names = ["*", account, f"arn:aws:iam::{account}:user/{user.user.name}"]
        shared = [statement(rng, bucket) | {"Principal": {"AWS": name}} for name in names]
        api.put(f"buckets/{bucket}/policy", {"Statement": shared}, expect=200)
        for number, (method, path, target, headers) in enumerate(REQUESTS):
            rest = user.request(method, f"buckets/{bucket}/{path}", headers=headers).status_code
            s3 = user.s3(method, f"/{bucket}{target}", headers=headers).status
            assert rest == s3, (method, path, user.user.policy, shared)
            allowed[number] += rest != 403
        asked = {"action": "s3:GetObject", "bucket": bucket, "key": "a/kept"}
        decision = operator.post("explain", asked | {"tenant": account, "user": user.user.name})
        assert decision.json()["allowed"] == (user.s3("GET", f"/{bucket}/a/kept").status == 200)

    assert all(0 < count < rounds for count in allowed.values()), allowed


def test_select_is_allowed_exactly_when_get_is(api, other, bucket):
    rng, seen = random.Random(2), set()
    api.put(f"buckets/{bucket}/objects/a/kept", b"1,2", headers=TAGGED, expect=200)
    for _ in range(30):
        user = rng.choice([api, api, other]).new_user(*(statement(rng, bucket) for _ in range(3)))
        shared = [statement(rng, bucket) | {"Principal": "*"} for _ in range(2)]
        api.put(f"buckets/{bucket}/policy", {"Statement": shared}, expect=200)
        for key, query in [("a/kept", ""), ("a/kept", "versionId=null"), ("a/absent", "")]:
            document, body = select_bodies(key)
            target = f"/{bucket}/{key}?select=&select-type=2&{query}".rstrip("&")
            get = user.s3("GET", f"/{bucket}/{key}?{query}".rstrip("?")).status
            s3 = user.s3("POST", target, document.encode()).status
            rest = user.post(f"buckets/{bucket}/select?{query}", body)
            rest.getvalue()
            assert get == s3 == rest.status_code, (key, query, user.user.policy, shared)
            seen.add(get)

    assert seen == {200, 403, 404}


# The method, and the path below the container in Swift and below the bucket in S3.
SWIFT_REQUESTS = [
    ("GET", "?prefix=a%2F&limit=5", "?prefix=a%2F&max-keys=5"),
    ("GET", "?delimiter=-&limit=50", "?delimiter=-&max-keys=50"),
    ("HEAD", "", ""),
    ("GET", "/a/kept", "/a/kept"),
    ("HEAD", "/a/absent", "/a/absent"),
    ("PUT", "/a/new", "/a/new"),
    ("PUT", "/b/new", "/b/new"),
    ("DELETE", "/a/new", "/a/new"),
]


def test_swift_under_generated_policies(api, other, bucket):
    rng, allowed, rounds = random.Random(1), Counter(), 30
    api.put(f"buckets/{bucket}/objects/a/kept", headers=TAGGED, expect=200)
    for _ in range(rounds):
        user = rng.choice([api, api, other]).new_user(*(statement(rng, bucket) for _ in range(3)))
        account = user.tenant.account_id
        names = ["*", account, f"arn:aws:iam::{account}:user/{user.user.name}"]
        shared = [statement(rng, bucket) | {"Principal": {"AWS": name}} for name in names]
        api.put(f"buckets/{bucket}/policy", {"Statement": shared}, expect=200)
        for number, (method, path, target) in enumerate(SWIFT_REQUESTS):
            swift = user.swift(method, f"/{bucket}{path}", owner=api).status
            s3 = user.s3(method, f"/{bucket}{target}").status
            assert swift in (200, 201, 204, 403, 404)
            assert (swift == 403) == (s3 == 403), (method, path, user.user.policy, shared)
            allowed[number] += swift != 403

    assert all(0 < count < rounds for count in allowed.values()), allowed


def graphql_requests(bucket):
    """Each with the S3 request that it stands for."""
    named = f'bucket: "{bucket}", key: "a/new"'
    queries = [
        ("created", "HEAD", ""),
        ('objects(prefix: "a/", first: 5) { prefixes }', "GET", "?prefix=a%2F&max-keys=5"),
        ('objects(delimiter: "-", first: 50) { prefixes }', "GET", "?delimiter=-&max-keys=50"),
        (
            'versions(prefix: "a/", first: 5) { prefixes }',
            "GET",
            "?versions=&prefix=a%2F&max-keys=5",
        ),
        ('object(key: "a/kept") { size }', "HEAD", "/a/kept"),
        ('object(key: "a/kept", versionId: "null") { size }', "HEAD", "/a/kept?versionId=null"),
        ('object(key: "a/absent") { size }', "HEAD", "/a/absent"),
        ("settings { acl }", "GET", "?acl="),
        ("settings { policy }", "GET", "?policy="),
    ]
    source = f'sourceBucket: "{bucket}", sourceKey: "a/kept"'
    return [(graphql.in_bucket(bucket, one), *same, {}) for one, *same in queries] + [
        (
            f"mutation {{ copyObject({source}, {named}) {{ key }} }}",
            *("PUT", "/a/new", {"x-amz-copy-source": f"{bucket}/a/kept"}),
        ),
        (f"mutation {{ deleteObject({named}) {{ key }} }}", "DELETE", "/a/new", {}),
        (f'mutation {{ tagBucket(name: "{bucket}", tags: {{}}) }}', "DELETE", "?tagging=", {}),
    ]


def test_graphql_agrees_with_s3(api, other, bucket):
    rng, allowed, rounds = random.Random(3), Counter(), 30
    api.put(f"buckets/{bucket}/objects/a/kept", headers=TAGGED, expect=200)
    listing = 'objects(prefix: "a/k", first: 5) { nodes { tags metadata } }'
    for _ in range(rounds):
        user = rng.choice([api, api, other]).new_user(*(statement(rng, bucket) for _ in range(3)))
        shared = [statement(rng, bucket) | {"Principal": "*"} for _ in range(3)]
        api.put(f"buckets/{bucket}/policy", {"Statement": shared}, expect=200)
        for query, method, target, headers in graphql_requests(bucket):
            errors = graphql.send(user, query)[1].get("errors", [])
            s3 = user.s3(method, f"/{bucket}{target}", headers=headers).status
            statuses = [error["extensions"]["status"] for error in errors]
            assert statuses == ([s3] if s3 >= 400 else []), (query, user.user.policy, shared)
            allowed[query] += s3 != 403
        page = graphql.send(user, graphql.in_bucket(bucket, listing))[1]["data"]["bucket"][
            "objects"
        ]
        for field, target in (("tags", "?tagging="), ("metadata", "")) if page else ():
            is_shown = page["nodes"][0][field] is not None
            assert is_shown == (user.s3("GET", f"/{bucket}/a/kept{target}").status == 200)
            allowed[field] += is_shown
            allowed[field, "hidden"] += not is_shown

    assert all(0 < count < rounds for count in allowed.values()), allowed


def test_a_header_without_effect_satisfies_no_condition(api, bucket):
    only_private = {"StringEquals": {"s3:x-amz-acl": "private"}}
    user = api.new_user(
        {"Effect": "Allow", "Action": "*", "Resource": "*", "Condition": only_private}
    )
    path = f"buckets/{bucket}/acl"

    user.put(path, {"canned": "private"}, expect=200)
    user.put(path, {"grants": []}, headers={"x-amz-acl": "private"}, expect=403)
