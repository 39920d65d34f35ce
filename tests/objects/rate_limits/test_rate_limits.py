"""Rate limits through S3 and REST, with real Redis."""

import json
from dataclasses import replace
from time import monotonic

import pytest

from objects.rate_limits.adaptive import MIN_RATE, AdaptiveLimit
from objects.rate_limits.limiter import SCOPE_HEADER, RateLimiter
from objects.rate_limits.token_buckets import SharedBuckets
from objstore_core.base.config import Config
from objstore_core.base.errors import (
    ConfigurationError,
    NoSuchKey,
    NotEnoughDrives,
    RateLimited,
    UnknownOutcome,
)
from objstore_core.base.io import bridge
from objstore_core.base.names import random_hex
from objstore_core.base.observability import metrics
from objstore_core.base.settings.redis_url import RedisAddress
from objstore_core.base.signing.sigv4_client import Signer
from objstore_core.tenants import credentials, limits
from objstore_core.tenants.callers import load_caller
from objstore_core.tenants.iam import sessions
from objstore_core.tenants.iam.actors import Actor
from objstore_core.tenants.principal import RateLimit
from tests.support.in_process import graphql
from tests.support.in_process.boto import posted_form
from tests.support.raw_asgi import in_header, plain
from tests.support.select import select_bodies

TRIES = 20


@pytest.fixture
def new_limiter(site):
    made = []

    def make(url):
        config = site.store.config
        made.append(RateLimiter(replace(config, redis=replace(config.redis, url=url))))
        return made[-1]

    yield make
    for one in made:
        bridge.run(one.close())


@pytest.fixture(autouse=True)
def limiter(site, new_limiter, redis_url, monkeypatch):
    monkeypatch.setattr(site.store, "limiter", new_limiter(redis_url))
    return site.store.limiter


def limit_to_one(scope, api, bucket):
    path = {
        "tenant": f"tenants/{api.tenant.name}",
        "key": f"access-keys/{api.signer.access_key}",
        "bucket": f"buckets/{bucket}",
    }[scope]
    api.new_token(role="operator").patch(f"{path}/limits", {"rate_limit": 1}, expect=200)


def first_refusal(send):
    answers = (send() for _ in range(TRIES))
    return next(one for one in answers if status(one) == 503)


def status(answer):
    return getattr(answer, "status", None) or answer.status_code


def is_admitted(limiter, caller):
    try:
        bridge.run(limiter.admit(caller, None))
    except RateLimited:
        return False
    return True


@pytest.mark.parametrize("scope", ["tenant", "key", "bucket"])
def test_requests_over_a_limit_get_slow_down(api, other, bucket, scope):
    limit_to_one(scope, api, bucket)
    before = dict(metrics.rate_fallbacks.values), metrics.rate_rejected.values.get((), 0)

    assert api.s3("PUT", f"/{bucket}/a", b"a").status == 200
    refusal = first_refusal(lambda: api.s3("GET", f"/{bucket}/a"))

    headers = dict(refusal.headers)
    assert b"<Code>SlowDown</Code>" in refusal.body
    assert (headers[b"retry-after"], headers[SCOPE_HEADER.encode()]) == (b"1", scope.encode())
    assert (metrics.rate_fallbacks.values, metrics.rate_rejected.values[()] - 1) == before
    assert other.s3("GET", f"/{other.new_bucket()}").status == 200


@pytest.mark.parametrize("scope", ["tenant", "bucket"])
def test_rest_data_routes_are_limited_and_the_limit_can_be_lifted(api, bucket, scope):
    limit_to_one(scope, api, bucket)

    refusal = first_refusal(lambda: api.get(f"buckets/{bucket}/objects"))

    assert (refusal.json()["code"], refusal["Retry-After"]) == ("SlowDown", "1")
    assert refusal[SCOPE_HEADER] == scope
    api.patch(f"buckets/{bucket}/limits", {"rate_limit": None}, expect=200)


def test_strangers_use_up_nobodys_allowance(site, api, other, bucket):
    for scope in ("tenant", "key", "bucket"):
        limit_to_one(scope, api, bucket)
    mistyped = Signer(api.signer.access_key, "not the secret")

    assert site.send_s3(in_header(mistyped, "GET", f"/{bucket}")).status == 403
    assert site.send_s3(plain("GET", f"/{bucket}")).status == 403
    assert other.s3("GET", f"/{bucket}").status == 403
    assert other.s3("PUT", f"/{bucket}").status == 409
    other.get(f"buckets/{bucket}/objects", expect=403)

    assert api.s3("GET", f"/{bucket}").status == 200


def test_denied_requests_count_against_their_signer(api, other, bucket):
    limit_to_one("key", other, None)
    assert first_refusal(lambda: other.s3("GET", f"/{bucket}")).status == 503


def test_post_forms_are_limited(site, api, s3, bucket):
    limit_to_one("tenant", api, bucket)
    request = posted_form(s3, bucket, "posted", "text")

    assert site.send_s3(request).status == 204
    assert b"SlowDown" in first_refusal(lambda: site.send_s3(request)).body


def test_select_counts_against_its_bucket(api, bucket):
    limit_to_one("bucket", api, bucket)
    document, body = select_bodies("absent")
    target = f"/{bucket}/absent?select=&select-type=2"

    assert b"SlowDown" in first_refusal(lambda: api.s3("POST", target, document.encode())).body
    assert (
        first_refusal(lambda: api.post(f"buckets/{bucket}/select", body))[SCOPE_HEADER] == "bucket"
    )


def test_a_website_counts_against_its_bucket(site, api, s3, bucket):
    allow = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject"}
    allow["Resource"] = f"arn:aws:s3:::{bucket}/*"
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": [allow]}))
    s3.put_bucket_website(Bucket=bucket, WebsiteConfiguration={"IndexDocument": {"Suffix": "i"}})
    s3.put_object(Bucket=bucket, Key="i", Body=b"page")
    limit_to_one("bucket", api, bucket)
    request = plain("GET", "/", headers={"host": f"{bucket}.s3-website.localhost"})

    assert site.send_s3(request).body == b"page"
    refusal = first_refusal(lambda: site.send_s3(request))
    assert dict(refusal.headers)[SCOPE_HEADER.encode()] == b"bucket"
    assert b"retry-after" in dict(refusal.headers)


def test_sessions_and_successors_keep_the_limit_of_their_key(api):
    key = api.signer.access_key
    session = sessions.get_session_token(Actor.of_caller(load_caller(key), {}), None).session
    for scope in ("tenant", "key"):
        limit_to_one(scope, api, None)

    assert load_caller(f"session:{session.id}").rate_limits == load_caller(key).rate_limits
    assert [one.scope for one in load_caller(key).rate_limits] == ["tenant", "key"]
    successor = api.post(f"access-keys/{key}/rotate").json()["access_key"]
    assert limits.describe(credentials.find_key(successor)) == {"rate_limit": 1}


def test_a_user_cannot_lift_the_limit_of_its_key(api):
    user = api.new_user()
    user.patch(f"access-keys/{user.signer.access_key}/limits", {"rate_limit": None}, expect=403)


def test_gateways_share_a_limit(api, new_limiter, redis_url):
    limits.set_for_tenant(api.tenant, {"rate_limit": 5}, "test")
    caller, started = load_caller(api.signer.access_key), monotonic()

    admitted = sum(is_admitted(new_limiter(redis_url), caller) for _ in range(TRIES))

    assert 5 <= admitted <= 5 + 5 * (monotonic() - started)


@pytest.mark.parametrize(("tokens", "idle_s"), [(0, 60), (1000, 0)])
def test_redis_allows_no_burst_beyond_one_second_of_the_rate(redis_url, tokens, idle_s):
    """Neither after a pause, nor with the tokens of a limit that has been lowered."""
    name, client = random_hex(8), RedisAddress.parse(redis_url).async_client(timeout_s=60)

    async def burst():
        now_s, _ = await client.time()
        level = {"tokens": tokens, "at": (now_s - idle_s) * 10**6}
        await client.hset(f"objstore:rate:tenant:{name}", mapping=level)
        await client.aclose()
        shared = SharedBuckets(redis_url)
        # One call of the script, so no time passes between the requests.
        refusals = await shared._take_in_redis([[RateLimit("tenant", name, 5)]] * TRIES)
        await shared.close()
        return refusals

    assert bridge.run(burst()).count(None) == 5


def test_without_redis_each_process_limits_by_itself(api, other, new_limiter, tmp_path):
    limiter = new_limiter(f"unix://{tmp_path}/absent.sock")
    limit_to_one("key", api, None)
    before = dict(metrics.rate_fallbacks.values)

    assert is_admitted(limiter, load_caller(other.signer.access_key))
    assert metrics.rate_fallbacks.values == before
    caller = load_caller(api.signer.access_key)
    assert is_admitted(limiter, caller)
    assert not all(is_admitted(limiter, caller) for _ in range(TRIES))
    assert metrics.rate_fallbacks.values != before


def run_load(limit, seconds, rate, duration_s, error=None, start=100):
    for second in range(start, start + seconds):
        limit.advance(second)
        for _ in range(rate):
            limit.count("tenant")
            limit.observe(duration_s, error)
    limit.advance(start + seconds)
    return limit.rate


@pytest.mark.parametrize(
    "load",
    [
        (10, 2000, 0.5),
        (2, 1000, 5),
        (10, 30, 5),
        (10, 1000, 0.01, NoSuchKey()),
        (10, 1000, 0.01, NotEnoughDrives()),
    ],
    ids=["busy", "brief", "light", "client errors", "lost drives"],
)
def test_the_adaptive_limit_ignores_what_is_not_overload(load):
    assert run_load(AdaptiveLimit(slow_s=2), *load) is None


@pytest.mark.parametrize("symptom", [(5, None), (0.01, UnknownOutcome())], ids=["slow", "failing"])
def test_the_adaptive_limit_tightens_and_recovers(symptom):
    limit = AdaptiveLimit(slow_s=2)

    assert run_load(limit, 3, 1000, *symptom) == pytest.approx(700)
    assert run_load(limit, 20, 100, *symptom, start=103) == MIN_RATE
    assert run_load(limit, 2, 50, 0.01, start=123) > 2 * MIN_RATE
    assert run_load(limit, 10, 50, 0.01, start=125) is None
    assert run_load(AdaptiveLimit(slow_s=0), 5, 1000, *symptom) is None


def test_overload_limits_each_tenant_apart(api, other, bucket, limiter, monkeypatch):
    monkeypatch.setattr(limiter.adaptive, "advance", lambda now: None)
    limiter.adaptive.rate = 1

    refusal = first_refusal(lambda: api.s3("GET", f"/{bucket}"))

    assert dict(refusal.headers)[SCOPE_HEADER.encode()] == b"adaptive"
    assert other.s3("GET", f"/{other.new_bucket()}").status == 200


def test_only_small_requests_inform_the_adaptive_limit(api, bucket, limiter, monkeypatch):
    samples = []
    monkeypatch.setattr(limiter.adaptive, "observe", lambda *sample: samples.append(sample))

    api.s3("PUT", f"/{bucket}/large", b"x" * (1 << 20))
    assert not samples
    api.s3("PUT", f"/{bucket}/small", b"x")
    api.s3("GET", f"/{bucket}/small")
    api.get(f"buckets/{bucket}/objects/small")
    assert len(samples) == 3


@pytest.mark.parametrize("scope", ["tenant", "bucket"])
def test_each_field_of_a_graphql_request_counts(api, bucket, scope):
    limit_to_one(scope, api, bucket)
    fields = " ".join(f"a{number}: objects(first: 1) {{ prefixes }}" for number in range(TRIES))

    codes = graphql.codes(api, graphql.in_bucket(bucket, fields))

    assert set(codes) == {"SlowDown"}
    assert len(codes) < TRIES


def test_the_adaptive_limit_stays_between_its_minimum_and_maximum():
    limit = AdaptiveLimit(slow_s=2, min_rate=200, max_rate=400)

    assert run_load(limit, 3, 1000, 5) == 400
    assert run_load(limit, 10, 300, 5, start=103) == 200
    assert run_load(limit, 5, 200, 0.01, start=113) == 400
    with pytest.raises(ConfigurationError, match="at least"):
        Config.from_env({"OBJSTORE_LIMITS_OVERLOAD_MAX_RATE": "10"})
