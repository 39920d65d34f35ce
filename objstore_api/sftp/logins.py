"""Authentication by an access key, a directory password or an SSH key."""

from __future__ import annotations

import asyncio
import hmac
from dataclasses import dataclass

from django.utils.crypto import salted_hmac

from objects.metadata.found import Question
from objects.services import admission
from objects.store import Store
from objstore_core.base.errors import InvalidAccessKeyId
from objstore_core.tenants.principal import Caller, is_access_key, ssh_credential
from objstore_features.identity import sources, ssh_keys, throttle
from objstore_features.namespace import remote_logins

_PROTOCOL = "SFTP"


@dataclass(frozen=True, slots=True)
class Login:
    """`caller` is as it was at the log-in: every service looks the credential up again."""

    caller: Caller
    root: str = ""

    async def confirm(self, store: Store) -> None:
        """Raise unless the credential is valid now. An access key's id can outlive its secret."""
        then, now = self.caller, (await store.look(Question(self.caller.key_id))).caller
        if now is None or now.user_id != then.user_id:
            raise InvalidAccessKeyId()
        if is_access_key(then.key_id) and now.secret != then.secret:
            raise InvalidAccessKeyId("The access key has a new secret. Log in again.")
        admission.check_standing(now)


class Authenticator:
    """Each method raises a `StoreError` to refuse."""

    def __init__(self, store: Store) -> None:
        self._store = store
        # Simultaneous guesses must not all pass the throttle before one of them is counted.
        self._guessing = asyncio.Lock()

    async def by_key(self, name: str, fingerprint: str) -> Login:
        """Whose key this is. The caller must verify the client's signature."""
        key = await self._store.ask(ssh_keys.find, name, fingerprint)
        if key is None:
            raise InvalidAccessKeyId("The user has no such SSH key.")
        return Login(await self._valid(ssh_credential(key.id, key.user_id)), key.root)

    async def by_password(self, name: str, password: str, address: str) -> Login:
        """As at MinIO, the suffixes `=svc` and `=ldap` choose between a key and the directory."""
        if not name.endswith("=ldap"):
            key_id = name.removesuffix("=svc")
            caller = await self._find(key_id) if key_id and is_access_key(key_id) else None
            if caller or key_id != name or not await self._store.ask(sources.enabled, "ldap"):
                return Login(await self._check_secret(caller, key_id, password, address))
        name = name.removesuffix("=ldap")
        credential = await remote_logins.log_in(self._store, name, password, address)
        return Login(await self._valid(credential))

    async def _valid(self, credential: str) -> Caller:
        """The caller, if the credential is valid now."""
        if (caller := await self._find(credential)) is None:
            raise InvalidAccessKeyId()
        admission.check_standing(caller)
        return caller

    async def _find(self, credential: str) -> Caller | None:
        return (await self._store.look(Question(credential))).caller

    async def _check_secret(
        self, caller: Caller | None, key_id: str, secret: str, address: str
    ) -> Caller:
        # Some type their secret as the name.
        name = f"{_PROTOCOL} {key_id if caller else salted_hmac(__name__, key_id).hexdigest()}"
        async with self._guessing:
            await self._store.ask(throttle.check, [name], address, _PROTOCOL)
            if caller and secret and hmac.compare_digest(secret.encode(), caller.secret.encode()):
                admission.check_standing(caller)
                return caller
            await self._store.control(throttle.count, name, address, _PROTOCOL)
        raise InvalidAccessKeyId("The access key or its secret is wrong.")
