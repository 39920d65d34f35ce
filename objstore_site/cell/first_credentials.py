"""`credentials.json` of a cell that joins, whose own first key and admin are replaced."""

from __future__ import annotations

from objstore_core.base.config import config
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.transport import calls
from objstore_features.namespace.transport.calls import operation
from objstore_site.home import credentials
from objstore_site.home.directory import Home

SHARED = (
    "access_key",
    "secret_key",
    "api_token",
    "admin_user",
    "admin_password",
    "admin_password_hash",
)


def replace(here: Membership, home: Home) -> None:
    """With the directory's. An entry that its host does not have becomes empty."""
    if own := credentials.read(home.credentials):
        shared = calls.call(here, here.directory, read_first_credentials.__name__)
        credentials.write(home.credentials, own | shared)


@operation
def read_first_credentials() -> dict[str, str]:
    known = credentials.read(Home(config().home).credentials)
    return {name: known.get(name, "") for name in SHARED}
