"""`manage.py kms create|list|rotate|disable|enable|check`."""

from typing import Any

from objstore_core.django_helpers.commands import ACTOR, Answer, NounCommand, Options
from objstore_core.kms import control
from objstore_core.kms.models import KmsKey
from objstore_core.kms.providers.base import PROVIDERS


class Command(NounCommand):
    help = "Manage the keys that protect encrypted objects."

    def verbs(self) -> None:
        self.verb("list", self.list_keys, "List the keys.")
        create = self.verb("create", self.create, "Create a key.")
        rotate = self.verb("rotate", self.rotate, "Add a key version and rewrap the data keys.")
        disable = self.verb("disable", self.switch, "Refuse reads and writes under a key.")
        enable = self.verb("enable", self.switch, "Enable a disabled key.")
        check = self.verb("check", self.check_key, "Test that this host can use a key.")
        for verb in (create, rotate, disable, enable, check):
            verb.add_argument("name", metavar="NAME", help="The KMS key's name.")
        create.add_argument(
            "--provider",
            choices=PROVIDERS,
            type=str.lower,
            help="Where the key is kept; default: OBJSTORE_KMS_PROVIDER.",
        )
        create.add_argument("--tenant", help="Only this tenant may use it; default: all tenants.")
        rotate.add_argument(
            "--provider", choices=PROVIDERS, type=str.lower, help="Move the key to this provider."
        )

    def list_keys(self, options: Options) -> Answer:
        return [_row(key) for key in KmsKey.objects.select_related("tenant").order_by("name")]

    def create(self, options: Options) -> Answer:
        name, provider, tenant = options["name"], options["provider"], options["tenant"]
        return _row(control.create(name, provider_name=provider, tenant=tenant, actor=ACTOR))

    def rotate(self, options: Options) -> Answer:
        return _row(control.rotate(options["name"], provider_name=options["provider"], actor=ACTOR))

    def switch(self, options: Options) -> Answer:
        return _row(control.set_enabled(options["name"], options["verb"] == "enable", actor=ACTOR))

    def check_key(self, options: Options) -> Answer:
        key = control.find(options["name"])
        control.check(key)
        return {"name": key.name, "provider": key.provider, "usable": True}


def _row(key: KmsKey) -> dict[str, Any]:
    return {
        "name": key.name,
        "provider": key.provider,
        "version": key.version,
        "tenant": key.tenant.name if key.tenant else None,
        "enabled": key.enabled,
        "rewrapping": key.rewrapping,
        "created": key.created,
        "rotated": key.rotated,
    }
