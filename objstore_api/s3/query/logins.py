"""MinIO's STS actions for people from a directory or an issuer. They are loaded on first use."""

from __future__ import annotations

from objects.store import Store
from objstore_api.s3.query import sts
from objstore_api.s3.query.wire import Parameters, Result
from objstore_core.base.errors import StoreError
from objstore_core.base.observability import metrics
from objstore_features.identity import passwords, sessions, web_identities


async def serve(store: Store, given: Parameters, address: str) -> Result:
    """AssumeRoleWithLDAPIdentity, or AssumeRoleWithWebIdentity without a role."""
    sts.require_no_role(given)
    duration_s, subject = given.integer("DurationSeconds"), None
    try:
        if given["Action"] == sts.LDAP_IDENTITY:
            name, password = given["LDAPUsername"], given["LDAPPassword"]
            account = await passwords.log_in(store, name, password, address)
        else:
            token, access_token = given["WebIdentityToken"], given.get("WebIdentityAccessToken")
            account = await web_identities.log_in(store, token, access_token)
            subject = account.subject
    except StoreError:
        metrics.auth_failure.add()
        raise
    metrics.auth_success.add()
    issued = await store.control(sessions.issue, account, duration_s, given.get("Policy") or None)
    return sts.render(issued) | {"SubjectFromWebIdentityToken": subject}
