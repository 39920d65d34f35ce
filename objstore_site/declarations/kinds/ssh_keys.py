"""SSH public keys, named `USER/NAME`. A file does not bring back one that was revoked."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from objstore_api.rest.fields import Instant
from objstore_api.rest.resources.ssh_keys import SshKeyFields
from objstore_core.base import clock
from objstore_core.base.errors import InvalidArgument
from objstore_core.tenants.models import Audit, SshKey
from objstore_features.identity import ssh_keys
from objstore_site.declarations.resource import Resource, Skipped
from objstore_site.declarations.source import Json


class SshKeyEntry(SshKeyFields):
    expires_at = Instant(required=False, allow_null=True)

    def get_fields(self) -> Json:
        fields: Json = super().get_fields()
        fields["root"].allow_blank = True  # leaving it out would keep the stored one
        return fields


class PublicKey(Resource):
    section, noun, shape, is_identity = "ssh_keys", "SSH key", SshKeyEntry, True

    @classmethod
    def names(cls, tenant: str) -> Iterable[str]:
        rows = SshKey.objects.filter(user__tenant__name=tenant, user__external=None, revoked=False)
        return [f"{user}/{name}" for user, name in rows.values_list("user__name", "name")]

    @property
    def label(self) -> str:
        return f"{self.noun} {self.tenant}/{self.name}"

    def parse(self, given: Any) -> None:
        super().parse(given)
        if not all(self.name.partition("/")):
            raise InvalidArgument("Name an SSH key as USER/NAME.")
        self.wanted["public_key"], _ = ssh_keys.parse(self.wanted["public_key"])
        if self.wanted.get("root"):
            self.wanted["root"] = ssh_keys.checked_root(self.wanted["root"])

    def read(self) -> Json | None:
        if (key := self._row()) is None:
            return None
        return {"public_key": key.public_key, "root": key.root, "expires_at": key.expires_at}

    def write(self, current: Json | None) -> None:
        """A change replaces the key, which ends its connections."""
        changes = self.differing(current)
        if "public_key" in changes and self._was_removed() and not self.context.reactivate:
            raise Skipped("The key was revoked. `objstore apply --reactivate` adds it again.")
        old = current and current["expires_at"]
        new = changes.get("expires_at", old)
        if old and "public_key" not in changes and (new is None or new > old):
            self.withhold(changes, "expires_at", "The key keeps its earlier expiry.")
        if not changes:
            return
        user, _, name = self.name.partition("/")
        body = {field: value for field, value in ((current or {}) | changes).items() if value}
        if key := self._row():
            self.context.api.call("DELETE", "ssh-keys/*", str(key.id))
        if "expires_at" in body:
            if key is None and body["expires_at"] <= clock.now():
                raise Skipped("The key has expired.")
            body["expires_at"] = body["expires_at"].isoformat()
        body |= {"tenant": self.tenant, "user": user, "name": name}
        self.context.api.call("POST", "ssh-keys", body=body)

    def export(self) -> Json:
        entry = super().export()
        if "expires_at" in entry:
            entry["expires_at"] = entry["expires_at"].isoformat()
        return entry

    def _row(self) -> SshKey | None:
        user, _, name = self.name.partition("/")
        rows = SshKey.objects.filter(user__tenant__name=self.tenant, user__name=user)
        return rows.filter(name=name, revoked=False).first()

    def _was_removed(self) -> bool:
        user = self.name.partition("/")[0]
        fingerprint = ssh_keys.fingerprint(self.wanted["public_key"])
        rows = SshKey.objects.filter(user__tenant__name=self.tenant, user__name=user)
        if same := rows.filter(fingerprint=fingerprint):
            return all(key.revoked for key in same)
        # A key that is deleted with its user leaves only the entry of its creation.
        entries = Audit.objects.filter(action=ssh_keys.CREATE, subject=fingerprint)
        return entries.filter(detail__user=f"{self.tenant}/{user}").exists()
