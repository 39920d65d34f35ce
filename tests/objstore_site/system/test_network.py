import pytest

from objstore_core.base.errors import ConfigurationError
from objstore_site.system import network


@pytest.mark.parametrize(
    ("typed", "address"),
    [
        (" 10.0.0.1\n", "10.0.0.1"),
        ("[FD00:0:0::01]", "fd00::1"),
        ("Store-1.Example.ORG.", "store-1.example.org"),
        ("1st.example.org", "1st.example.org"),
    ],
)
def test_an_address_is_read_as_people_type_it(typed, address):
    assert network.normalize(typed) == address


@pytest.mark.parametrize(
    "typed",
    ["", "0.0.0.0", "::", "224.0.0.1", "fe80::1", "10.0.0.1:9101", "10.0.0", "10.0.0.256", "a b",
     "a,b", "http://a", "a\nb", "a" * 300],
)  # fmt: skip
def test_what_other_hosts_could_not_reach_is_refused(typed):
    with pytest.raises(ConfigurationError, match="cannot be a host's address"):
        network.normalize(typed)


def test_an_address_must_belong_to_this_host():
    assert network.own_address("LOCALHOST") == "localhost"
    with pytest.raises(ConfigurationError, match="not an address of this host"):
        network.own_address("192.0.2.1")
