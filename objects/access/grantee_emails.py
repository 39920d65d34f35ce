"""The e-mail addresses of an ACL's grantees, by which a policy's conditions may name them."""

from __future__ import annotations

from buckets.configuration.acl import Acl
from buckets.grantees import emails_of
from objects.store import Store


async def look_up(store: Store, acl: str | None) -> dict[str, str]:
    """By canonical id. `acl` is `Acl.dumps()`; a canned one costs no query."""
    if acl is None or (parsed := Acl.loads(acl)).canned:
        return {}
    return await store.ask(emails_of, parsed)
