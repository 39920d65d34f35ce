"""DNs, filters and MinIO's variables."""

import pytest

from objstore_core.base.errors import ValidationError
from objstore_features.identity import dn, filters
from objstore_features.minio_config import identity, variables
from objstore_site.system.complaint import Complaint


@pytest.mark.parametrize(
    ("typed", "stored"),
    [
        (" CN = Data  Team , DC=Org ", "cn=data team,dc=org"),
        (r"cn=Data\, EU,dc=org", r"cn=data\2c eu,dc=org"),
        (r"cn=B\C3\9Cro,dc=org", "cn=büro,dc=org"),
        ("cn=bu\u0308ro,dc=org", "cn=büro,dc=org"),
        ("uid=b+cn=a=1,dc=org", "cn=a=1+uid=b,dc=org"),
        (r"cn=a\\,dc=org", r"cn=a\5c,dc=org"),
    ],
)
def test_spellings_of_a_dn_become_one(typed, stored):
    assert dn.normalize(typed) == dn.normalize(stored) == stored


@pytest.mark.parametrize("text", ["", "data", "cn=a,", "cn= ", "cn=a\\", r"cn=\ff", "c=" * 600])
def test_what_is_no_dn_is_refused(text):
    with pytest.raises(ValidationError):
        dn.normalize(text)


def test_an_escaped_comma_does_not_put_an_entry_below_a_base():
    assert not dn.is_within(dn.normalize(r"cn=a\,ou=groups,dc=org"), "ou=groups,dc=org")


def test_a_name_stays_a_value_in_a_filter():
    assert filters.fill("(|(a=%s)(b=%d))", "*)%d", "c=%s") == r"(|(a=\2a\29\25d)(b=c\3d\25s))"


def test_named_openid_providers_become_sources_unless_they_are_off():
    given = {
        f"MINIO_IDENTITY_OPENID_{name}": value
        for name, value in {
            "CONFIG_URL_SSO": "https://login.test/.well-known/openid-configuration",
            "CLIENT_ID_SSO": "minio",
            "CLAIM_NAME_SSO": "groups",
            "REDIRECT_URI_DYNAMIC_SSO": "on",
            "COMMENT_SSO": "staff",
            "CLIENT_ID": "old",
            "ENABLE": "off",
        }.items()
    }
    [(name, source)] = identity.sources(given).items()

    assert (name, source["policy_claim"], source["insecure"]) == ("openid_sso", "groups", False)
    assert "OBJSTORE_MINIO_IDENTITY" in variables.settings(given)
    assert variables.ignored(given) == ["MINIO_IDENTITY_OPENID_COMMENT_SSO"]


@pytest.mark.parametrize("name", ["SERVER_ADDR", "ENABLE", "SRV_RECORD_NAME", "GROUP_SERCH_FILTER"])
def test_incomplete_or_unknown_ldap_variables_stop_the_start(name):
    with pytest.raises(Complaint, match="MINIO_IDENTITY_LDAP_"):
        variables.settings({f"MINIO_IDENTITY_LDAP_{name}": "text"})
