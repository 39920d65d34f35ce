"""Cloudflare, Fastly and CloudFront, as mocks: purges, limits, errors and response headers."""

from io import StringIO
from urllib.parse import quote, urlsplit

import pytest
from django.core.management import call_command

from objstore_core.base import config
from objstore_core.jobs.step import NotYet
from objstore_features.cdn.models import Purge
from tests.objstore_api.swift.steps import put_manifest, put_segments
from tests.objstore_features.cdn import providers
from tests.objstore_features.cdn.support import (
    DOMAIN,
    SECRET,
    publish,
    queue_purges,
    run_purges,
    set_policy,
    statement,
)
from tests.support.front import serving
from tests.support.raw_asgi import plain
from workers.handlers.caches.cdn_purge import cdn_purge

UNCACHED = "private, no-cache, stale-if-error=0"
only_cloudfront = pytest.mark.parametrize("provider", ["cloudfront"], indirect=True)


@pytest.fixture(params=providers.MOCKS)
def provider(request, operator, api, bucket):
    mock = providers.MOCKS[request.param]()
    with serving(mock) as mock.front:
        mock.kind = request.param
        cdn = {"name": "cdn", "kind": mock.kind, "urls": [mock.front.url], "domain": DOMAIN}
        cdn |= {"secret": SECRET, "resource_id": providers.RESOURCE, "api_token": providers.TOKEN}
        cdn |= {"api_key_id": providers.KEY_ID} if mock.kind == "cloudfront" else {}
        operator.post("cdns", cdn, expect=201)
        api.put(f"buckets/{bucket}/cdn", {"cdn": "cdn", "ttl_s": 500}, expect=200)
        Purge.objects.filter(reason="attached").delete()
        yield mock


@pytest.fixture
def fill(site, bucket):
    def fill(target, secret=SECRET):
        headers = {"host": f"{bucket}.{DOMAIN}", "x-objstore-cdn": secret}
        return site.send_s3(plain("GET", target, headers=headers))

    return fill


def purge(api, bucket, **what):
    api.post(f"buckets/{bucket}/cdn/purges", what, expect=202)


def test_an_overwrite_purges_what_the_response_named(provider, s3, bucket, fill):
    publish(s3, bucket)
    run_purges()
    provider.purged.clear()
    s3.put_object(Bucket=bucket, Key="a/b.jpg", Body=b"one")
    answer = fill("/a/b.jpg")
    run_purges()

    if provider.kind == "cloudflare":
        names, lifetime = answer["cache-tag"].split(","), answer["cloudflare-cdn-cache-control"]
    elif provider.kind == "fastly":
        names, lifetime = answer["surrogate-key"].split(), answer["surrogate-control"]
    else:
        names, lifetime = ["/a/b.jpg"], answer["cache-control"]
    assert provider.purged == names[-1:]
    assert (
        lifetime
        == {
            "cloudflare": "max-age=500, stale-if-error=0",
            "fastly": "max-age=500",
            "cloudfront": "max-age=0, s-maxage=500, stale-if-error=0",
        }[provider.kind]
    )


def test_many_purges_go_in_batches_within_the_limits(provider, api, bucket):
    purge(api, bucket, keys=[f"k{number}" for number in range(600)])
    run_purges()
    assert len(set(provider.purged)) == 600
    assert len(provider.front.calls) == -(-600 // provider.batch)


def test_a_rate_limit_delays_purges_and_loses_none(provider, api, operator, bucket):
    provider.allowance = 0
    purge(api, bucket, keys=["k"])
    with pytest.raises(NotYet) as waiting:
        list(cdn_purge("cdn/0", None, None))
    assert waiting.value.after_s == (300 if provider.kind == "fastly" else 20)
    assert operator.get("cdns/cdn").json()["queued"] == 1

    provider.allowance = 1
    run_purges()
    assert len(provider.purged) == 1
    assert operator.get("cdns/cdn").json()["last_error"] == ""


@pytest.mark.parametrize(
    ("wrong", "statuses"), [("api_token", ("401", "403")), ("resource_id", ("404",))]
)
def test_wrong_settings_are_reported(provider, api, operator, bucket, wrong, statuses):
    operator.post("cdns/cdn/test", expect=204)
    operator.patch("cdns/cdn", {wrong: "something-else"}, expect=200)
    purge(api, bucket)
    run_purges()
    error = operator.get("cdns/cdn").json()["last_error"]
    assert any(f"answered {status}: " in error for status in statuses)
    assert "operator" in api.get(f"buckets/{bucket}/cdn/status").json()["last_error"]


ECHO = providers.TOKEN.encode()
OTHER_ANSWERS = [
    (200, {}, b"<html>Welcome</html>"),
    (200, {}, b'{"success": false, "errors": [{"message": "%s\\u0000"}]}' % ECHO),
    (500, {}, b'{"msg": "%s"} <Message>%s</Message>' % (ECHO, ECHO)),
    (302, {"location": "/elsewhere"}, b""),
    None,
]


def test_no_other_answer_counts_as_a_purge(provider, api, bucket):
    purge(api, bucket)
    for count, answer in enumerate(OTHER_ANSWERS, 1):
        provider.front.answer = lambda call, answer=answer: answer
        run_purges()
        row = Purge.objects.get()
        assert (row.state, row.failures, len(provider.front.calls)) == ("queued", count, count)
        assert row.last_error
        assert providers.TOKEN not in row.last_error


def test_links_are_checked_by_the_store_and_never_cached(provider, api, s3, bucket, fill):
    s3.put_object(Bucket=bucket, Key="k", Body=b"one", CacheControl="public, max-age=600")
    url = api.post("presign", {"bucket": bucket, "key": "k", "cdn": True}).json()["url"]
    assert url.startswith(f"https://{bucket}.{DOMAIN}/k?")
    answer = fill(f"/k?{urlsplit(url).query}")
    control = UNCACHED if provider.kind == "cloudfront" else "private, no-cache"
    assert (answer.body, answer["cache-control"]) == (b"one", control)
    assert answer["cdn-cache-control"] == "no-store"
    assert fill("/k").status == fill(f"/k?{urlsplit(url).query}", "wrong").status == 403


def test_an_unknown_visitor_does_not_pass_a_deny_by_address(provider, s3, bucket, fill):
    s3.put_object(Bucket=bucket, Key="k", Body=b"one")
    blocked = {"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}}
    set_policy(s3, bucket, statement(bucket), statement(bucket, "Deny", Condition=blocked))
    assert fill("/k").status == fill("/k", f"{SECRET} 192.0.2.1 https").status == 403
    assert fill("/k", f"{SECRET} 198.51.100.1 https").status == 200


@only_cloudfront
def test_an_unknown_visitor_gets_no_denied_error_page_or_segment(provider, api, s3, bucket, fill):
    s3.put_object(Bucket=bucket, Key="denied/1", Body=b"one")
    api.swift("PUT", f"/{bucket}/k", headers={"x-object-manifest": f"{bucket}/denied/"}, expect=201)
    blocked = {"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}}
    listing = statement(bucket) | {"Action": "s3:ListBucket", "Resource": f"arn:aws:s3:::{bucket}"}
    deny = statement(bucket, "Deny", "denied/*", Condition=blocked)
    set_policy(s3, bucket, statement(bucket), listing, deny)
    site = {"IndexDocument": {"Suffix": "index.html"}, "ErrorDocument": {"Key": "denied/1"}}
    s3.put_bucket_website(Bucket=bucket, WebsiteConfiguration=site)
    for target in ("/absent", "/k"):
        assert fill(target, f"{SECRET} 198.51.100.1 https").body == b"one"
        assert fill(target).body != b"one"


@only_cloudfront
def test_a_tiered_object_is_requested_every_day(provider, s3, bucket, fill):
    publish(s3, bucket)
    for name, ttl_s in (("STANDARD", 999999), ("INTELLIGENT_TIERING", 86400)):
        s3.put_object(Bucket=bucket, Key="k", StorageClass=name, CacheControl="s-maxage=999999")
        answer = fill("/k")
        assert answer["cache-control"] == f"s-maxage={ttl_s}, stale-if-error=0"
        assert answer["surrogate-control"] == f"max-age={ttl_s}"


@only_cloudfront
def test_a_fill_that_could_miss_both_purges_is_not_cached(provider, s3, bucket, fill):
    s3.put_object(Bucket=bucket, Key="k", Body=b"one", ACL="public-read")
    with config.override(cdn={"repeat_after_s": 1e-6}):
        answer = fill("/k")
    assert (answer.body, answer["cache-control"]) == (b"one", UNCACHED)


@only_cloudfront
def test_cloudfront_may_cache_only_what_an_invalidation_reaches(provider, s3, bucket, fill):
    publish(s3, bucket)
    run_purges()
    provider.purged.clear()
    for key in ("plain", "a/b c~*", "d//é"):
        s3.put_object(Bucket=bucket, Key=key, Body=b"one")
        assert "s-maxage" in fill(f"/{quote(key)}")["cache-control"]
    for target in ("/%70lain", "/plain?v=2", "/%61/b%20c~*"):
        answer = fill(target)
        assert (answer.status, answer["cache-control"]) == (200, UNCACHED)
    run_purges()
    assert provider.purged == ["/a/b*", "/d/*", "/plain"]


@only_cloudfront
def test_too_many_wildcards_become_one(provider, api, bucket):
    queue_purges()
    purge(api, bucket, prefixes=[f"p{number}/" for number in range(16)])
    run_purges()
    assert provider.purged == ["/*"]


def command(*arguments):
    output = StringIO()
    call_command("cdn", *arguments, stdout=output)
    return output.getvalue()


@only_cloudfront
def test_cloudfront_is_told_not_to_serve_stale_objects(provider, s3, bucket, fill):
    control = "max-age=5, Stale-If-Error=600"
    s3.put_object(Bucket=bucket, Key="k", ACL="public-read", CacheControl=control)
    assert fill("/k")["cache-control"] == "max-age=5, s-maxage=5, stale-if-error=0"
    assert (fill("/absent").status, fill("/absent")["cache-control"]) == (403, UNCACHED)


@pytest.mark.parametrize("provider", ["cloudflare"], indirect=True)
def test_a_test_warns_of_cloudflares_browser_ttl(provider, operator):
    assert "Warning" not in command("test", "cdn")
    provider.browser_ttl_s = 14400
    assert "purged objects for 14400 s" in command("test", "cdn")
    provider.browser_ttl_s = None
    tried = operator.post("connection-tests/cdns", {"existing": "cdn"}, expect=200).json()
    assert "Give the token Zone Settings Read" in tried["detail"]


@only_cloudfront
def test_a_test_warns_of_the_errors_that_cloudfront_caches(provider):
    provider.uncached_errors = (500, 502)
    assert "errors with status 503, 504." in command("test", "cdn")
    provider.uncached_errors = (500, 502, 503, 504)
    assert "caches errors" not in command("test", "cdn")
    provider.may_read = False
    assert "needs cloudfront:GetDistribution" in command("test", "cdn")


@pytest.fixture
def tagged(provider):
    provider.tag_header = "Cache-Tag"
    command("set", "cdn", "--purge-by-tag")
    run_purges()
    run_purges(repeat=True)
    provider.purged.clear()
    return provider


@only_cloudfront
def test_with_tags_no_purge_of_a_bucket_reaches_another(tagged, api, s3, bucket, fill):
    s3.put_object(Bucket=bucket, Key="a/b c", ACL="public-read")
    answer = fill("/%61/b%20c?v=2")
    assert "s-maxage=500" in answer["cache-control"]
    _, of_bucket, of_folder, of_key = (f"#{tag}" for tag in answer["cache-tag"].split(","))
    run_purges()
    assert tagged.purged == [of_key]
    purge(api, bucket)
    purge(api, bucket, prefixes=["a/", *(f"p{number}/" for number in range(200))])
    run_purges()
    assert {of_bucket, of_folder} < set(tagged.purged)
    assert len(tagged.purged) == 203
    assert all(item.startswith("#") and item != "#objstore" for item in tagged.purged)
    assert max(call.body.count(b"<Path>") for call in tagged.front.calls) == 150


@only_cloudfront
@pytest.mark.parametrize(
    ("setting", "value", "reason"),
    [
        ("tag_header", None, "CacheTagConfig"),
        ("tag_header", "x-amz-meta-cache-tag", "CacheTagConfig"),
        ("may_read", False, "cloudfront:GetDistribution"),
    ],
)
def test_a_purge_by_tag_that_might_do_nothing_fails(
    tagged, api, operator, bucket, setting, value, reason
):
    setattr(tagged, setting, value)
    purge(api, bucket)
    run_purges()
    assert tagged.purged == []
    assert reason in operator.get("cdns/cdn").json()["last_error"]
    assert reason in operator.post("cdns/cdn/test", expect=400).json()["detail"]
    operator.patch("cdns/cdn", {"purge_by_tag": False}, expect=200)
    run_purges()
    assert tagged.purged == ["/*"]


@only_cloudfront
def test_turning_tags_on_purges_untagged_copies_once_it_is_deployed(provider, operator):
    provider.tag_header, provider.status = "cache-tag", "InProgress"
    operator.patch("cdns/cdn", {"purge_by_tag": True}, expect=200)
    run_purges()
    assert provider.purged == []
    provider.status = "Deployed"
    run_purges()
    assert provider.purged == ["/*"]
    command("set", "cdn", "--port", "8443")
    assert operator.patch("cdns/cdn", {"port": 0}, expect=200).json()["purge_by_tag"] is True


@only_cloudfront
@pytest.mark.parametrize("is_website", [False, True])
def test_a_large_object_without_a_segment_is_refused(provider, api, s3, bucket, fill, is_website):
    publish(s3, bucket)
    put_segments(api, bucket)
    put_manifest(api, "static", f"/{bucket}/k", bucket)
    if is_website:
        site = {"IndexDocument": {"Suffix": "index.html"}}
        s3.put_bucket_website(Bucket=bucket, WebsiteConfiguration=site)
    assert fill("/k").status == 200
    s3.put_object(Bucket=bucket, Key="big/1", Body=b"changed")
    assert fill("/k").status == 409
    s3.delete_object(Bucket=bucket, Key="big/1")
    assert fill("/k").status == 403  # a visitor who may not list is not told that it is missing


@pytest.mark.parametrize("provider", ["fastly"], indirect=True)
def test_another_server_gets_no_stored_token(provider, operator):
    moved = {"urls": [f"{provider.front.url}/other"]}
    operator.patch("cdns/cdn", {"urls": [provider.front.url]}, expect=200)
    assert "token again" in operator.patch("cdns/cdn", moved, expect=400).text
    operator.patch("cdns/cdn", moved | {"api_token": providers.TOKEN}, expect=200)
