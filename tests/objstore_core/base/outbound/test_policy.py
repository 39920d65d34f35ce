"""Which proxy the environment chooses for a URL. Nothing here connects."""

import pytest

from objstore_core.base.outbound.policy import BadSetting, Proxy, connect_timeout_s, proxy_for

A, B = "http://a.test:3128", "http://b.test:3128"


@pytest.mark.parametrize(
    ("variables", "for_http", "for_https"),
    [
        ({}, None, None),
        ({"HTTPS_PROXY": A}, None, A),
        ({"http_proxy": A}, A, None),
        ({"HTTP_PROXY": A, "https_proxy": B}, A, B),
        ({"HTTPS_PROXY": A, "https_proxy": B}, None, B),
        ({"HTTPS_PROXY": A, "https_proxy": ""}, None, None),
        ({"ALL_PROXY": A, "HTTPS_PROXY": B}, A, B),
        ({"ALL_PROXY": "socks5://a.test:1080"}, None, None),
    ],
)
def test_each_scheme_has_its_variable(monkeypatch, variables, for_http, for_https):
    for name, value in variables.items():
        monkeypatch.setenv(name, value)

    assert proxy_for("http://s3.test") == (for_http and Proxy(for_http))
    assert proxy_for("https://s3.test") == (for_https and Proxy(for_https))


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        ("a.test:3128", Proxy(A)),
        (f' "{A}/"\n', Proxy(A)),
        ("HTTPS://[fd00::1]:8443", Proxy("https://[fd00::1]:8443")),
        ("http://me:p%40ss@a.test:3128", Proxy(A, "me", "p@ss")),
        (r"CORP\me:p@s/s#:1@a.test:3128", Proxy(A, r"CORP\me", "p@s/s#:1")),
    ],
)
def test_a_proxy_is_read_as_people_write_it(monkeypatch, value, expected):
    monkeypatch.setenv("HTTPS_PROXY", value)

    assert proxy_for("https://s3.test") == expected


@pytest.mark.parametrize("value", ["socks5://me:hunter2@a.test", "me:hunter2@a.test:x", "http://"])
def test_an_unusable_proxy_is_an_error_without_its_password(monkeypatch, value):
    monkeypatch.setenv("HTTPS_PROXY", value)

    with pytest.raises(BadSetting, match="HTTPS_PROXY must be") as raised:
        proxy_for("https://s3.test")

    assert "hunter2" not in str(raised.value)


@pytest.mark.parametrize("variable", ["NO_PROXY", "no_proxy"])
@pytest.mark.parametrize(
    ("listed", "direct", "proxied"),
    [
        ("corp.test", ["corp.test", "s3.CORP.test.", "a.b.corp.test:8443"], ["mycorp.test"]),
        (".corp.test", ["corp.test", "s3.corp.test"], ["corp.test.example"]),
        ("*.Corp.test", ["corp.test", "s3.corp.test"], ["mycorp.test"]),
        ('"a.test, b.test;c.test d.test,,"', ["a.test", "b.test", "c.test", "d.test"], ["e.test"]),
        ("a.test:443,b.test:9000", ["a.test", "b.test:9000"], ["a.test:9000", "b.test"]),
        ("https://a.test/", ["a.test"], ["b.test"]),
        ("10.0.0.5", ["10.0.0.5:9000"], ["10.0.0.50", "110.0.0.5"]),
        ("10.1.2.3/8,192.168.*", ["10.9.9.9", "192.168.1.1"], ["11.0.0.1", "[fd00::1]", "a.test"]),
        ("fd00::/8,[fe00::1]:9000", ["[fd00::7]", "[fe00::1]:9000"], ["[fe00::1]", "10.0.0.1"]),
        ("fd00:0::1", ["[fd00::1]:9000"], ["[fd00::2]"]),
        ("*", ["a.test", "10.0.0.1", "[fd00::1]"], []),
        ("., [ ] / :", [], ["a.test", "10.0.0.1"]),
    ],
)
def test_no_proxy_is_read_as_people_write_it(monkeypatch, variable, listed, direct, proxied):
    monkeypatch.setenv("HTTPS_PROXY", A)
    monkeypatch.setenv(variable, listed)

    assert [host for host in direct + proxied if proxy_for(f"https://{host}/x")] == proxied


@pytest.mark.parametrize(
    "host",
    [
        *("localhost", "LOCALHOST.", "bucket.localhost", "127.0.0.1", "127.8.0.1", "127.1"),
        *("2130706433", "0.0.0.0", "[::1]", "[::ffff:127.0.0.1]", "169.254.7.7", "[fe80::1]"),
    ],
)
def test_local_addresses_are_never_given_to_a_proxy(monkeypatch, host):
    monkeypatch.setenv("HTTP_PROXY", A)

    assert proxy_for(f"http://{host}:8080/") is None


def test_connecting_ends_before_the_deadline():
    assert [connect_timeout_s(deadline_s) for deadline_s in (1, 5, 30)] == [0.8, 4, 5]
