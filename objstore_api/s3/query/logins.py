"""MinIO's STS actions for people from a directory or an issuer. They are loaded on first use."""

from __future__ import annotations

from objects.services.logins import audited_token
from objects.store import Store
from objstore_api.s3.query import sts
from objstore_api.s3.query.wire import Parameters, Result
from objstore_core.base.errors import StoreError
from objstore_core.base.observability import metrics
from objstore_features.identity import passwords, sessions, web_identities


async def serve(store: Store, given: Parameters, address: str) -> Result:
    """Exchange a directory password or an issuer's token for the person's own rights."""
    sts.require_no_role(given)
    token_name = "Token" if given["Action"] == sts.CLIENT_GRANTS else "WebIdentityToken"
    duration_s, subject = given.integer("DurationSeconds"), None
    try:
        if given["Action"] == sts.LDAP_IDENTITY:
            name, password = given["LDAPUsername"], given["LDAPPassword"]
            account = await passwords.log_in(store, name, password, address)
        else:
            token, access_token = given[token_name], given.get("WebIdentityAccessToken")
            async with audited_token(store, address):
                account = await web_identities.log_in(store, token, access_token)
            subject = account.subject
    except StoreError:
        metrics.auth_failure.add()
        raise
    metrics.auth_success.add()
    issued = await store.control(sessions.issue, account, duration_s, given.get("Policy") or None)
    return sts.render(issued) | {f"SubjectFrom{token_name}": subject}
