"""The table of the admin calls that are served, and what to use instead of the others."""

from __future__ import annotations

import re
from importlib import import_module

from objstore_api.s3.minio.admin import policies, service_accounts, usage, users
from objstore_api.s3.minio.admin.wire import Route
from objstore_core.base.errors import OperationNotImplemented

ROUTES = users.ROUTES | policies.ROUTES | service_accounts.ROUTES | usage.ROUTES

_PATH = re.compile(r"/minio/admin/v[34]/(.*)", re.S)
_CONFIGURATION = re.compile(r"\w+-config-kv|idp-config/.*|service")
# The first pattern that is found in the path applies.
_INSTEAD = {
    r"/kms/": "`objstore kms`",
    r"/(background-)?heal|/healthinfo|/obdinfo|/inspect-data": (
        "`objstore doctor` and `objstore cluster verify`"
    ),
    r"/storageinfo|/pools/|/rebalance/": "`objstore cluster status` and `objstore drive`",
    r"/site-replication/|/replication/": "`objstore replication`",
    r"-remote-target": "`objstore remote`",
    r"/tier": "`objstore tier`",
    r"/idp-config/|/idp/openid": "`objstore identity` and `objstore oidc`",
    r"/import-(iam|bucket-metadata)": "`objstore import`",
    r"/export-(iam|bucket-metadata)": "`objstore backup`",
    r"-job": "`objstore jobs`",
    r"/temporary-account-info|/revoke-tokens": "`objstore session`",
    r"/accountinfo": "`objstore usage`",
    r"/trace|/log$": "`objstore access_log`",
    r"config": "`mc admin config set`, or the OBJSTORE_ settings",
    r"/metrics|/bandwidth|/top/": "the Prometheus metrics",
}


def find(method: str, raw_path: bytes) -> Route | None:
    """The route of a request for the admin API, if it is served."""
    match = _PATH.fullmatch(raw_path.decode("latin-1"))
    if match and _CONFIGURATION.fullmatch(match[1]):
        from objstore_api.s3.minio.admin import configuration  # noqa: PLC0415

        return configuration.find(method, match[1])
    routes = ROUTES
    if match and match[1].startswith("idp/ldap/"):  # loaded on first use
        routes = import_module("objstore_api.s3.minio.admin.ldap").ROUTES
    return routes.get(f"{method} {match[1]}") if match else None


def refusal(raw_path: bytes) -> OperationNotImplemented:
    """The error for a call that is not served."""
    path = raw_path.decode("latin-1")
    instead = next((f" Use {text}." for one, text in _INSTEAD.items() if re.search(one, path)), "")
    return OperationNotImplemented(f"objstore does not serve this admin call of MinIO.{instead}")
