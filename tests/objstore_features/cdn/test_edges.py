"""The files in deploy/cdn, run by the real Varnish and nginx."""

import gzip
import shlex
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from types import SimpleNamespace
from urllib.parse import quote, urlsplit

import pytest

from objstore_core.base import clock, config
from objstore_features.cdn import tags
from objstore_features.cdn.credentials import sign
from objstore_features.cdn.models import Cdn, Purge
from tests.manual.examples import examples
from tests.objstore_features.cdn import programs
from tests.objstore_features.cdn.support import (
    DOMAIN,
    SECRET,
    fetch,
    publish,
    run_purges,
    set_policy,
    statement,
)
from tests.support.commands import run
from tests.support.local_store import wait_for
from tests.support.work import perform
from workers.handlers.versions.lifecycle import lifecycle

ODD_KEYS = [
    "a b",
    "a+b",
    "100%",
    "%41",
    "é/日本 😀",
    "a/../b",
    "a//b",
    "what?x=1#y",
    "a*~'&;=",
    "health",
]


@pytest.fixture(scope="module", params=["varnish", "nginx"])
def program(request, store_port, tmp_path_factory):
    directory = tmp_path_factory.mktemp("edge")
    with programs.running(request.param, directory, store_port.server_port) as port:
        yield SimpleNamespace(kind=request.param, port=port, directory=directory)


class Edge:
    def __init__(self, port, api, s3, bucket):
        self.port, self.api, self.s3, self.bucket = port, api, s3, bucket
        self.host = f"{bucket}.{DOMAIN}"

    def put(self, key, body=b"one", **more):
        self.s3.put_object(Bucket=self.bucket, Key=key, Body=body, **more)
        run_purges()

    def get(self, target, method="GET", **headers):
        sent = {name.replace("_", "-"): value for name, value in headers.items()}
        return fetch(self.port, target, {"Host": f"{self.host}:{self.port}", **sent}, method)

    def cache(self, target, body=b"one"):
        """Fills the cache, and shows that the next request is answered from it."""
        self.get(target)
        answer = self.get(target)
        assert (answer.status, answer.body, answer.is_hit) == (200, body, True)
        return answer

    def link(self, key, expires=600, api=None):
        wanted = {"bucket": self.bucket, "key": key, "cdn": True, "expires": expires}
        url = urlsplit((api or self.api).post("presign", wanted, expect=200).json()["url"])
        assert (url.scheme, url.netloc) == ("http", f"{self.host}:{self.port}")
        return f"{url.path}?{url.query}"


@pytest.fixture
def edge(program, operator, api, s3, bucket):
    public = {"domain": DOMAIN, "scheme": "http", "port": program.port}
    cdn = {"name": "edge", "kind": program.kind, "urls": [f"http://127.0.0.1:{program.port}"]}
    operator.post("cdns", cdn | public | {"secret": SECRET}, expect=201)
    api.put(f"buckets/{bucket}/cdn", {"cdn": "edge"}, expect=200)
    return Edge(program.port, api, s3, bucket)


@pytest.fixture
def public(edge):
    publish(edge.s3, edge.bucket)
    edge.put("k")
    edge.cache("/k")
    return edge


def test_an_overwrite_and_a_delete_purge_only_their_key(public):
    public.put("other")
    public.cache("/other")
    public.cache("/k?v=2")
    public.put("k", b"two")
    assert public.get("/k").body == public.get("/k?v=2").body == b"two"

    public.s3.delete_object(Bucket=public.bucket, Key="k")
    run_purges()
    assert public.get("/k").status == 403
    assert public.get("/other").is_hit


def test_an_expired_object_is_purged(public):
    rule = {"Status": "Enabled", "Filter": {}, "Expiration": {"Date": "2020-01-01T00:00:00Z"}}
    public.s3.put_bucket_lifecycle_configuration(
        Bucket=public.bucket, LifecycleConfiguration={"Rules": [rule]}
    )
    perform(lifecycle, "")
    run_purges()
    assert public.get("/k").status == 403


@pytest.mark.parametrize("how", ["policy", "block", "suspension", "detaching"])
def test_a_bucket_that_is_made_private_is_purged(public, operator, how):
    if how == "policy":
        public.s3.delete_bucket_policy(Bucket=public.bucket)
    elif how == "block":
        public.s3.put_public_access_block(
            Bucket=public.bucket, PublicAccessBlockConfiguration={"RestrictPublicBuckets": True}
        )
    elif how == "suspension":
        run("tenant", "suspend", public.api.tenant.name)
    else:
        public.api.delete(f"buckets/{public.bucket}/cdn", expect=204)
    run_purges()
    assert public.get("/k").status == 403


def test_an_object_whose_acl_is_changed_is_purged(edge):
    edge.put("k", ACL="public-read")
    edge.cache("/k")
    edge.s3.put_object_acl(Bucket=edge.bucket, Key="k", ACL="private")
    run_purges()
    assert edge.get("/k").status == 403


def test_odd_keys_are_cached_signed_and_purged(public):
    for key in ODD_KEYS:
        public.put(key, key.encode())
    targets = {f"/{quote(key)}": key for key in ODD_KEYS}
    targets |= {public.link(key): key for key in ODD_KEYS} | {"/%61+b": "a+b"}
    for target, key in targets.items():
        public.cache(target, key.encode())
    for key in ODD_KEYS:
        public.put(key, b"new")
    assert {public.get(target).body for target in targets} == {b"new"}


def test_long_keys_and_large_headers_are_served(public):
    key, metadata = "é" * 500, {f"name{number}": "x" * 15 for number in range(70)}
    public.put(key, ContentDisposition="x" * 2000, Metadata=metadata)
    for target in (f"/{quote(key)}", public.link(key)):
        headers = public.cache(target).headers
        served = sum(name.startswith("x-amz-meta-") for name in headers)
        assert served + int(headers.get("x-amz-missing-meta", 0)) == len(metadata)


def test_an_encoded_object_is_served_as_it_was_stored(public):
    for body in (gzip.compress(b"text"), b"not gzip"):
        public.put("k", body, ContentEncoding="gzip")
        assert public.cache("/k", body).headers["content-encoding"] == "gzip"


def test_copies_from_a_cdn_that_was_removed_by_force_are_purged(public, operator):
    old = operator.get("cdns/edge").json()
    run("cdn", "remove", "edge", "--force")
    public.s3.delete_bucket_policy(Bucket=public.bucket)
    again = {name: old[name] for name in ("name", "kind", "urls", "domain")}
    run_purges()
    operator.post("cdns", again | {"secret": SECRET}, expect=201)
    run("cdn", "attach", public.bucket, "edge")
    run_purges()
    assert public.get("/k").status == 403


def test_ranges_and_conditions_are_answered_from_the_cache(public):
    public.put("k", b"0123456789")
    for target in ("/k", public.link("k")):
        first, second = (public.get(target, Range=wanted) for wanted in ("bytes=2-4", "bytes=-2"))
        assert (first.status, first.body, second.body, second.is_hit) == (206, b"234", b"89", True)
        assert public.get(target).body == b"0123456789"
        assert public.get(target, If_None_Match=first.headers["etag"]).status == 304


def test_only_current_objects_are_served(public):
    public.s3.put_bucket_versioning(
        Bucket=public.bucket, VersioningConfiguration={"Status": "Enabled"}
    )
    set_policy(public.s3, public.bucket, statement(public.bucket) | {"Action": "s3:*"})
    public.put("k", b"two")
    public.cache("/k", b"two")
    for query in ("versionId=null", "response-cache-control=max-age=9", "X-Amz-Signature=0"):
        assert public.get(f"/k?{query}").status == 400
    assert public.get(public.link("k") + "&versionId=null").status == 403
    assert public.get("/k?acl").body == b"two"
    assert public.get("/").status == 404
    assert {public.get("/k", method).status for method in ("PUT", "DELETE", "POST")} == {405}


def test_an_object_can_opt_out_of_caching(public):
    for number, control in enumerate(["private, max-age=60", "no-store", "no-cache", "max-age=0"]):
        public.put(str(number), CacheControl=control)
        answers = [public.get(f"/{number}") for _ in range(2)]
        assert [(one.status, one.is_hit) for one in answers] == [(200, False)] * 2, control


def test_a_manual_purge_of_a_key_a_prefix_and_the_bucket(public):
    keys = ["a/b/1", "a/b/2", "a/c", "d"]
    for key in keys:
        public.put(key)
    for wanted, kept in (
        ({"keys": ["a/b/1"]}, keys[1:]),
        ({"prefixes": ["a/b/"]}, keys[2:]),
        ({"prefixes": ["a/b"]}, keys[3:]),
        ({"keys": ["/d", "/a/b/*"]}, ["a/c"]),
        ({}, []),
    ):
        for key in keys:
            public.cache(f"/{key}")
        public.api.post(f"buckets/{public.bucket}/cdn/purges", wanted, expect=202)
        run_purges()
        assert [key for key in keys if public.get(f"/{key}").is_hit] == kept


def test_a_resync_purges_everything(public):
    run("feed", "resync", "cdn")
    run_purges()
    assert not public.get("/k").is_hit


def test_a_website_is_served_and_its_folders_are_purged(public):
    site = {"IndexDocument": {"Suffix": "index.html"}}
    public.s3.put_bucket_website(Bucket=public.bucket, WebsiteConfiguration=site)
    for key, target in (("index.html", "/"), ("guide/index.html", "/guide/")):
        public.put(key)
        public.cache(target)
        public.put(key, b"two")
        public.cache(target, b"two")
    assert public.get("/guide").headers["location"] == "/guide/"
    page = b"<p>" * 1000
    public.put("index.html", page)
    assert gzip.decompress(public.get("/", Accept_Encoding="gzip").body) == page
    public.cache("/", page)

    public.s3.delete_bucket_website(Bucket=public.bucket)
    run_purges()
    assert public.get("/").status == 404


def test_a_copy_without_cors_headers_is_not_served_to_a_script(public):
    rule = {"AllowedOrigins": ["https://app.test"], "AllowedMethods": ["GET"]}
    public.s3.put_bucket_cors(Bucket=public.bucket, CORSConfiguration={"CORSRules": [rule]})
    run_purges()
    public.cache("/k")
    for method, more in (("GET", {}), ("OPTIONS", {"Access_Control_Request_Method": "GET"})):
        answer = public.get("/k", method, Origin="https://app.test", **more)
        assert answer.headers["access-control-allow-origin"] == "https://app.test"


def test_a_fill_that_a_purge_overtakes_is_not_served_after_the_repeat(public, store_port):
    public.put("slow")
    has_read, may_answer = threading.Event(), threading.Event()

    def delayed(call):
        answer = store_port.forward(call)
        has_read.set()
        may_answer.wait(60)
        return answer

    store_port.misbehave(lambda call: call.target == "/slow", delayed)
    with ThreadPoolExecutor(1) as pool:
        try:
            filling = pool.submit(public.get, "/slow")
            assert has_read.wait(60)
            public.put("slow", b"two")
        finally:
            store_port.behave()
            may_answer.set()
        assert filling.result().body == b"one"
    run_purges(repeat=True)
    assert public.get("/slow").body == b"two"
    assert set(Purge.objects.values_list("state", flat=True)) == {"done"}


def test_only_the_store_can_purge(public, operator):
    now = int(time.time())
    for proof in (
        None,
        SECRET,
        f"{now}.{sign('another secret', 'purge', now, tags.ALL)}",
        f"{now}.{sign(SECRET, 'purge', now, 'another key')}",
        f"{now - 600}.{sign(SECRET, 'purge', now - 600, tags.ALL)}",
    ):
        headers = {"Surrogate_Key": tags.ALL} | ({"X_Objstore_Purge": proof} if proof else {})
        assert public.get("/", "PURGE", **headers).status == 403
    assert public.get("/k", "BAN").status == 405
    assert public.get("/k", Cache_Control="no-cache").is_hit

    operator.post("cdns/edge/test", expect=204)
    operator.patch("cdns/edge", {"secret": "0" * 32}, expect=200)
    assert "Check its secret" in operator.post("cdns/edge/test", expect=400).text


@pytest.mark.parametrize("control", ["max-age=600", "public, s-maxage=600"])
def test_a_private_object_is_served_only_to_valid_links(edge, store_port, control):
    edge.put("k", CacheControl=control)
    edge.put("other")
    link = edge.link("k")
    answer = edge.cache(link)
    assert answer.headers["cache-control"] == "private, no-cache"
    assert not {"surrogate-control", "x-accel-expires"} & set(map(str.lower, answer.headers))
    assert edge.get(edge.link("k", expires=900)).is_hit

    expires, _, signer, ours, theirs = link.partition("=")[2].split(".")
    assert edge.get("/k").status == 403
    assert edge.get("/k", X_Objstore_Signer=signer).status == 403
    fills = len(store_port.calls)
    for tampered in (
        link.replace(expires, str(int(expires) + 1)),
        link.replace(signer, signer[::-1]),
        link.replace(ours, "0" * 32),
        link.replace(theirs, "0" * 64),
        link.replace("/k?", "/other?"),
        link.replace("?", "?a=b&"),
        link[:-1],
    ):
        assert edge.get(tampered).status == 403
    assert edge.get(link, Host=f"another.{DOMAIN}").status == 403
    assert len(store_port.calls) == fills
    assert edge.get(link.replace("objstore-token", "objstore%2Dtoken")).status == 403


def test_an_expired_link_is_refused_although_the_object_is_cached(edge, monkeypatch):
    edge.put("k")
    edge.cache(edge.link("k"))
    with monkeypatch.context() as patch:
        patch.setattr(clock, "timestamp", (clock.now() - timedelta(seconds=61)).timestamp)
        expired = edge.link("k", expires=60)
    assert edge.get(expired).status == 403


def test_a_link_ends_with_the_signers_right(edge):
    edge.put("k")
    user = edge.api.new_user({"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*"})
    link = edge.link("k", api=user)
    edge.cache(link)
    set_policy(edge.s3, edge.bucket, statement(edge.bucket, "Deny"))
    run_purges()
    assert edge.get(link).status == 403

    edge.s3.delete_bucket_policy(Bucket=edge.bucket)
    run_purges()
    with config.override(cdn={"signed_ttl_s": 1}):
        assert edge.get(link).status == 200
        edge.api.delete(f"tokens/{user.token.id}", expect=204)
        wait_for(lambda: edge.get(link).status == 403, "the cached copy to expire")


def test_a_revalidation_does_not_renew_a_copy_that_has_become_conditional(edge):
    edge.put("k")
    allow = {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*"}
    user = edge.api.new_user(allow)
    link = edge.link("k", api=user)
    with config.override(cdn={"signed_ttl_s": 1}):
        assert edge.get(link).status == 200
    allow["Condition"] = {"StringEquals": {"aws:UserAgent": "ours"}}
    edge.api.patch(f"users/{user.user.id}", {"policy": {"Statement": [allow]}}, expect=200)

    wait_for(lambda: not edge.get(link, User_Agent="ours").is_hit, "the cached copy to expire")
    assert edge.get(link, User_Agent="theirs").status == 403


def test_conditions_apply_to_each_visitor(edge):
    edge.put("k")
    for network, status in (("127.0.0.0/8", 200), ("192.0.2.0/24", 403)):
        publish(edge.s3, edge.bucket, Condition={"IpAddress": {"aws:SourceIp": network}})
        claim = {"X_Objstore_Cdn": "x 192.0.2.1 https", "X_Forwarded_For": "192.0.2.1"}
        answers = [edge.get("/k", **claim) for _ in range(2)]
        assert [(one.status, one.is_hit) for one in answers] == [(status, False)] * 2
    publish(edge.s3, edge.bucket, Condition={"Bool": {"aws:SecureTransport": "true"}})
    assert edge.get("/k", X_Forwarded_Proto="https").status == 403


def test_the_example_in_the_manual(program, api, s3, bucket):
    [example] = [one.code for one in examples("cdn.md")]
    for usual, ours in {
        "\\\n": "",
        "varnish": program.kind,
        "6081": program.port,
        "edge.secret": program.directory / "secret",
        "photos": bucket,
        "ACCESS_KEY_ID": api.key.access_key,
    }.items():
        example = example.replace(usual, str(ours))
    s3.put_object(Bucket=bucket, Key="cat.jpg", Body=b"cat")
    printed = [run(*shlex.split(line, comments=True)[1:]) for line in example.splitlines()]
    run_purges()

    url = urlsplit(next(one for one in printed if one.startswith("http")).strip())
    assert fetch(url.port, f"{url.path}?{url.query}", {"Host": url.netloc}).body == b"cat"
    assert Cdn.objects.get().purges.filter(reason="manual", state="sent").exists()
    assert SECRET not in "".join(printed)
