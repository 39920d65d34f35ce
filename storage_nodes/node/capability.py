"""What one request to a node may do: operation, drive, segment and epoch, for at most a minute.

Form and rules: docs/formats/node-protocol.md §2. The caller says what time it is.
"""

import hmac
from hashlib import sha256

from objstore_core.base.errors import CapabilityRefused
from storage_nodes.formats.shard_name import FileName
from storage_nodes.node.keyfile import latest

LIFETIME_S = 60
# Clocks of hosts differ a little; more than this is an operator's problem, and refused.
SKEW_S = 5


def issue(secret: bytes, *, operation: str, subject: str, name: FileName | None, now: float) -> str:
    """A capability for one operation on one shard (or, without `name`, on the subject)."""
    claim = f"{_scope(operation, subject, name)}:{int(now) + LIFETIME_S}"
    return f"{claim}:{_mac(latest(secret).current, claim)}"


def check(
    secret: bytes,
    capability: str,
    *,
    operation: str,
    subject: str,
    name: FileName | None,
    now: float,
) -> None:
    """CapabilityRefused unless `capability` allows exactly this, now."""
    claim, _, mac = capability.rpartition(":")
    for key in latest(secret).accepted:
        if hmac.compare_digest(_mac(key, claim).encode(), mac.encode()):
            break
    else:
        raise CapabilityRefused("The capability is not signed with this cluster's key.")
    scope, _, expiry = claim.rpartition(":")
    if scope != _scope(operation, subject, name):
        raise CapabilityRefused("The capability does not cover this request.", operation=operation)
    left = int(expiry) - now
    if left < -SKEW_S:
        raise CapabilityRefused("The capability has expired.")
    if left > LIFETIME_S + SKEW_S:
        raise CapabilityRefused("The capability's lifetime is too long.")


def greeting(secret: bytes, side: str, client_nonce: str, node_nonce: str, drive: str) -> str:
    """What one side of the Unix socket proves that it knows the key with."""
    return _mac(secret, "\n".join((side, node_nonce, client_nonce, drive)))


def _scope(operation: str, subject: str, name: FileName | None) -> str:
    return f"{operation}:{subject}:{name.scope if name else '-:-'}"


def _mac(secret: bytes, claim: str) -> str:
    return hmac.digest(secret, claim.encode(), sha256).hex() if claim else ""
