"""Static websites: pages, redirects, errors, caching and gzip."""

import gzip
import json

import pytest

from objstore_api.s3.website.endpoint import WebsiteHosts
from objstore_core.base.config import Websites
from tests.support.commands import run_json
from tests.support.in_process.boto import refused
from tests.support.in_process.logins import logged_in
from tests.support.raw_asgi import plain

SCRIPT = b"console.log('hello');\n" * 100
SITE = {"IndexDocument": {"Suffix": "index.html"}, "ErrorDocument": {"Key": "error.html"}}


@pytest.fixture
def visit(site, s3, bucket):
    allow = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject"}
    allow["NotResource"] = f"arn:aws:s3:::{bucket}/private/*"
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": [allow]}))
    s3.put_bucket_website(Bucket=bucket, WebsiteConfiguration=SITE)
    for key in ("index.html", "error.html", "é b/index.html", "private/index.html", "health"):
        s3.put_object(Bucket=bucket, Key=key, Body=key.encode())
    s3.put_object(Bucket=bucket, Key="app.js", Body=SCRIPT, ServerSideEncryption="AES256")

    def visit(path, method="GET", **headers):
        sent = {name.replace("_", "-"): value for name, value in headers.items()}
        return site.send_s3(
            plain(method, path, headers={"host": f"{bucket}.s3-website.localhost", **sent})
        )

    return visit


def names(answer):
    return {name.decode() for name, _ in answer.headers}


@pytest.mark.parametrize(
    ("path", "status", "body"),
    [
        ("/", 200, "index.html"),
        ("/?acl&x=%zz", 200, "index.html"),
        ("/%C3%A9%20b/", 200, "é b/index.html"),
        ("/health", 200, "health"),
        ("/absent", 404, "error.html"),
        ("/" + "x" * 2000, 404, "error.html"),
        ("/private/", 403, "error.html"),
        ("/private", 404, "error.html"),
    ],
    ids=lambda value: str(value)[:20],
)
def test_pages_and_error_documents(visit, path, status, body):
    answer = visit(path)
    assert (answer.status, answer.body.decode()) == (status, body)
    assert ("etag" in names(answer)) == (status == 200)


def test_errors_without_a_document_are_html_that_repeats_nothing(s3, bucket, visit):
    assert visit("/k", "PUT").status == 405
    s3.delete_object(Bucket=bucket, Key="error.html")
    answer = visit("/%3Cscript%3E")
    assert (answer.status, answer["content-type"]) == (404, "text/html; charset=utf-8")
    assert (b"NoSuchKey" in answer.body, b"script" in answer.body) == (True, False)
    s3.delete_bucket_website(Bucket=bucket)
    assert b"NoSuchWebsiteConfiguration" in visit("/").body


def test_redirects(s3, bucket, visit):
    rules = [
        {"Condition": {"KeyPrefixEquals": "old"}, "Redirect": {"ReplaceKeyPrefixWith": ""}},
        {
            "Condition": {"KeyPrefixEquals": "gone/", "HttpErrorCodeReturnedEquals": "404"},
            "Redirect": {"HostName": "example.org", "Protocol": "https", "HttpRedirectCode": "307"},
        },
    ]
    s3.put_bucket_website(Bucket=bucket, WebsiteConfiguration=SITE | {"RoutingRules": rules})
    assert s3.get_bucket_website(Bucket=bucket)["RoutingRules"] == rules
    s3.put_object(Bucket=bucket, Key="moved", WebsiteRedirectLocation="/new")
    s3.put_object(Bucket=bucket, Key="gone/kept", Body=b"kept")

    def redirect(path):
        answer = visit(path)
        return answer.status, answer["location"]

    assert redirect("/%C3%A9%20b?q=1") == (302, "/%C3%A9%20b/?q=1")
    assert redirect("/moved") == (301, "/new")
    assert redirect("/old/example.org%0D%0A") == (301, "/%2Fexample.org%0D%0A")
    assert redirect("/gone/a") == (307, "https://example.org/gone/a")
    assert visit("/gone/kept").body == b"kept"
    everything = {"RedirectAllRequestsTo": {"HostName": "example.org"}}
    s3.put_bucket_website(Bucket=bucket, WebsiteConfiguration=everything)
    assert redirect("/a/b?c") == (301, "http://example.org/a/b?c")


@pytest.mark.parametrize(
    ("field", "replacement", "path", "location"),
    [
        ("ReplaceKeyPrefixWith", "resize?key=", "/a/b.jpg", "/resize?key=a/b.jpg"),
        (
            "ReplaceKeyPrefixWith",
            "r?w=1%2C&key=",
            "/a&w=2+%23?w=3",
            "/r?w=1%2C&key=a%26w%3D2%2B%23",
        ),
        ("ReplaceKeyPrefixWith", "#!/", "/a%3Fb%23?q=1", "/?q=1#!/a%3Fb%23"),
        ("ReplaceKeyPrefixWith", "new 1%/", "/a%3Fb%23c", "/new%201%25/a%3Fb%23c"),
        ("ReplaceKeyPrefixWith", "/?", "/a", "/%2F?a"),
        ("ReplaceKeyWith", "search?from=é#top", "/a?q=1", "/search?from=%C3%A9#top"),
    ],
)
def test_only_a_rule_adds_a_query_or_fragment(
    s3, bucket, visit, field, replacement, path, location
):
    rules = [{"Redirect": {field: replacement}}]
    s3.put_bucket_website(Bucket=bucket, WebsiteConfiguration=SITE | {"RoutingRules": rules})

    assert visit(path)["location"] == location


def test_text_is_compressed_and_cacheable(s3, bucket, visit):
    packed, unpacked = (
        visit("/app.js", accept_encoding="br, gzip"),
        visit("/app.js", accept_encoding="gzip;q=0"),
    )
    assert gzip.decompress(packed.body) == unpacked.body == SCRIPT
    assert (packed["etag"], packed["content-encoding"]) == ("W/" + unpacked["etag"], "gzip")
    assert packed["vary"] == unpacked["vary"] == "Accept-Encoding"
    assert (packed["cache-control"], visit("/")["cache-control"]) == ("max-age=3600", "no-cache")
    head = visit("/app.js", "HEAD", accept_encoding="gzip")
    assert (head.body, int(head["content-length"])) == (b"", len(packed.body))

    unchanged = visit("/app.js", accept_encoding="gzip", if_none_match=packed["etag"])
    assert (unchanged.status, unchanged["cache-control"]) == (304, "max-age=3600")
    part = visit("/app.js", accept_encoding="gzip", range="bytes=0-6")
    assert (part.status, part.body) == (206, b"console")
    s3.put_object(Bucket=bucket, Key="app.js", Body=SCRIPT * 2, CacheControl="max-age=5")
    changed = visit("/app.js", accept_encoding="gzip")
    assert (gzip.decompress(changed.body), changed["cache-control"]) == (SCRIPT * 2, "max-age=5")
    s3.delete_bucket_policy(Bucket=bucket)
    assert visit("/app.js", accept_encoding="gzip").status == 403


@pytest.mark.parametrize(
    "bad",
    [
        {},
        {"IndexDocument": {"Suffix": "a/b"}},
        SITE | {"RedirectAllRequestsTo": {"HostName": "example.org"}},
        {"RedirectAllRequestsTo": {"HostName": "a\r\nb"}},
        {"RedirectAllRequestsTo": {"HostName": "https://example.org"}},
        SITE | {"RoutingRules": [{"Redirect": {}}]},
        SITE | {"RoutingRules": [{"Redirect": {"HostName": "a", "HttpRedirectCode": "200"}}]},
        SITE | {"RoutingRules": [{"Redirect": {"HostName": "a"}}] * 51},
    ],
)
def test_a_bad_configuration_changes_nothing(s3, bucket, bad):
    with refused("InvalidArgument"):
        s3.put_bucket_website(Bucket=bucket, WebsiteConfiguration=bad)
    with refused("NoSuchWebsiteConfiguration"):
        s3.get_bucket_website(Bucket=bucket)


def test_the_dashboard_rest_and_the_command_edit_the_same_site(api, bucket):
    form = {"part": "website", "index_document": "a.html", "rules": '[{"host": "example.org"}]'}
    page = logged_in(api).post(f"/ui/buckets/{bucket}/website/", form, follow=True)
    assert f"{bucket}.s3-website.localhost" in page.text
    assert run_json("website", "enable", bucket, "--error", "404.html")["enabled"]
    stored = api.get(f"buckets/{bucket}/website").json()
    assert (stored["error_document"], stored["rules"][0]["host"]) == ("404.html", "example.org")
    api.put(f"buckets/{bucket}/website", stored, expect=200)


def test_only_listed_hosts_name_a_bucket_by_themselves():
    hosts = WebsiteHosts(Websites(domains=("sites.test",), hosts=("www.example.org",), max_age_s=0))
    asked = ("WWW.example.org:9000", "a.b.sites.test", "sites.test", "example.org")
    assert [hosts.bucket(host) for host in asked] == ["www.example.org", "a.b", None, None]
