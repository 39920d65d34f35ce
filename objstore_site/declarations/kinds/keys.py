"""Access keys. A file does not undo what an operator did to a key that may have leaked."""

from __future__ import annotations

from collections.abc import Iterable

from rest_framework import serializers

from objstore_api.rest.fields import Instant
from objstore_api.rest.resources.access_keys import KeyChangeSerializer
from objstore_api.rest.resources.limits import RateLimitSerializer
from objstore_api.rest.serializers import Text
from objstore_core.base.errors import EntityAlreadyExists, InvalidArgument
from objstore_core.tenants import accounts, credentials
from objstore_core.tenants.keyring import keyring
from objstore_core.tenants.models import AccessKey, Audit
from objstore_site.declarations.history import ACTOR
from objstore_site.declarations.resource import Resource, Skipped
from objstore_site.declarations.source import Json


class KeyEntry(KeyChangeSerializer, RateLimitSerializer):
    user = serializers.CharField(help_text="The name of its user, which may be `root`.")
    secret_key = Text(required=False, help_text="A new key needs it.")
    expires_at = Instant(required=False, allow_null=True)


class Key(Resource):
    section, noun, shape, is_identity = "keys", "key", KeyEntry, True

    @classmethod
    def names(cls, tenant: str) -> Iterable[str]:
        # Declared as a plain key, a service account would lose the policy that restricts it.
        rows = AccessKey.objects.filter(user__tenant__name=tenant, service_account=None)
        return rows.values_list("id", flat=True)

    def read(self) -> Json | None:
        key = AccessKey.objects.select_related("user__tenant").filter(pk=self.name).first()
        if key is None:
            return None
        owner = (self.tenant, self.wanted.get("user", key.user.name))
        if (key.user.tenant.name, key.user.name) != owner:
            raise EntityAlreadyExists(f"The key belongs to {key.user}.", field="user")
        return {
            "user": key.user.name,
            "secret_key": keyring().open(bytes(key.secret), key.id),
            "name": key.display_name,
            "enabled": key.enabled,
            "expires_at": key.expires_at,
            "rate_limit": key.rate_limit,
        }

    def write(self, current: Json | None) -> None:
        current = current or self._create()
        changes = self.differing(current)
        self._keep_revocations(current, changes)
        if "secret_key" in changes:
            user = accounts.find_user(self.tenant, current["user"])
            credentials.ensure(user, ACTOR, key_id=self.name, secret=changes.pop("secret_key"))
        if "expires_at" in changes:
            credentials.set_expiry(self.name, changes.pop("expires_at"), ACTOR)
        if "rate_limit" in changes:
            limit = {"rate_limit": changes.pop("rate_limit")}
            self.context.api.call("PATCH", "access-keys/*/limits", self.name, body=limit)
        if changes:
            self.context.api.call("PATCH", "access-keys/*", self.name, body=changes)

    def defaults(self) -> Json:
        return {"enabled": True}

    def export(self) -> Json:
        entry = super().export()
        if "expires_at" in entry:
            entry["expires_at"] = entry["expires_at"].isoformat()
        return entry if entry.pop("enabled", False) else entry | {"enabled": False}

    def _create(self) -> Json:
        # A key that is deleted with its user leaves only the entry of its creation.
        has_entries = self._last_actor("key.create", "key.delete") is not None
        has_existed = has_entries or self.context.keys.was_declared(self.name)
        if has_existed and not self.context.reactivate:
            raise Skipped("The key was deleted. `objstore apply --reactivate` creates it again.")
        if "secret_key" not in self.wanted:
            raise InvalidArgument("A new key needs a secret_key.")
        body = {name: self.wanted[name] for name in ("user", "secret_key")}
        body |= {"tenant": self.tenant, "access_key": self.name}
        self.context.api.call("POST", "access-keys", body=body)
        created = self.read()
        assert created is not None
        return created

    def _keep_revocations(self, current: Json, changes: Json) -> None:
        if changes.get("enabled"):
            self.withhold(changes, "enabled", "The key stays disabled.")
        if "secret_key" in changes and (
            self._last_actor("key.replace_secret") not in (None, ACTOR)
            or self.context.keys.was_replaced(
                self.name, changes["secret_key"], current["secret_key"]
            )
        ):
            self.withhold(changes, "secret_key", "The key keeps the secret that replaced this one.")
        old = current["expires_at"]
        new = changes.get("expires_at", old)
        if old is not None and (new is None or new > old):
            self.withhold(changes, "expires_at", "The key keeps its earlier expiry.")

    def _last_actor(self, *actions: str) -> str | None:
        entries = Audit.objects.filter(subject=self.name, action__in=actions).order_by("id")
        return entries.values_list("actor", flat=True).last()


def declared_secrets(resources: Iterable[Resource]) -> dict[str, str]:
    """The secret of each key among them that has one, by key id."""
    keys = (one for one in resources if isinstance(one, Key) and "secret_key" in one.wanted)
    return {key.name: key.wanted["secret_key"] for key in keys}
