"""`manage.py remote add|set|list|test|remove`."""

from argparse import ArgumentTypeError
from pathlib import Path
from typing import Any

from objstore_core.base.settings import values
from objstore_core.django_helpers.commands import ACTOR, Answer, NounCommand, Options
from objstore_features.replication.models import Remote
from objstore_features.replication.peers import remotes

_SETTINGS = ("endpoint", "access_key", "secret_key", "region", "tenant", "all_tenants", "bandwidth")


class Command(NounCommand):
    help = "Manage the other deployments and S3 servers that replication and import use."

    def verbs(self) -> None:
        self.verb("list", self.list_remotes, "List the remotes.")
        self.verb("test", self.test, "Test the connection and the key.").add_argument(
            "name", help="The remote's name."
        )
        self.verb("remove", self.remove, "Remove an unused remote.").add_argument(
            "name", help="The remote's name."
        )
        add = self.verb("add", self.add, "Register a remote, after testing the connection.")
        for verb in (add, self.verb("set", self.change, "Change a remote's settings.")):
            verb.add_argument("name", help="The remote's name.")
            verb.add_argument(
                "--endpoint", metavar="URL", required=verb is add, help="The URL of its S3 API."
            )
            verb.add_argument(
                "--access-key", required=verb is add, help="An access key at the remote."
            )
            secret = verb.add_mutually_exclusive_group(required=verb is add)
            secret.add_argument(
                "--secret-key",
                help="Its secret. Other users can see command lines; prefer --secret-key-file.",
            )
            secret.add_argument(
                "--secret-key-file",
                metavar="FILE",
                dest="secret_key",
                type=_read_secret,
                help="A file that holds the secret.",
            )
            verb.add_argument(
                "--region", help="The region of a plain S3 server; default us-east-1."
            )
            users = verb.add_mutually_exclusive_group()
            users.add_argument("--tenant", help="Only this tenant may use it.")
            users.add_argument(
                "--all-tenants",
                action="store_true",
                help="Every tenant may use it. A new one's default, after asking on a terminal.",
            )
            verb.add_argument(
                "--bandwidth",
                type=bandwidth,
                help="The transfer limit per second, such as 10MiB; 0 for none.",
            )

    def list_remotes(self, options: Options) -> Answer:
        return [remotes.describe(remote) for remote in Remote.objects.order_by("name")]

    def add(self, options: Options) -> Answer:
        if not (options["tenant"] or options["all_tenants"]) and self.can_ask(options):
            warning = remotes.sharing_warning(Remote(name=options["name"]))
            self.confirm(f"{warning} Use --tenant to limit it.")
        return self._saved(remotes.add(options["name"], **_settings(options)))

    def change(self, options: Options) -> Answer:
        return self._saved(remotes.change(remotes.find(options["name"]), **_settings(options)))

    def _saved(self, remote: Remote) -> Answer:
        if warning := remotes.sharing_warning(remote):
            self.stderr.write(f"Warning: {warning} Use --tenant to limit it.")
        return remotes.describe(remote)

    def test(self, options: Options) -> Answer:
        remotes.probe(remotes.find(options["name"]))
        return {"name": options["name"], "reachable": True}

    def remove(self, options: Options) -> Answer:
        remotes.remove(options["name"], actor=ACTOR)
        return {"removed": options["name"]}


def bandwidth(text: str) -> int:
    return values.size(text.removesuffix("/s"))


def _settings(options: Options) -> dict[str, Any]:
    return {name: options[name] for name in _SETTINGS} | {"actor": ACTOR}


def _read_secret(path: str) -> str:
    try:
        with Path(path).open(encoding="utf-8-sig") as file:
            return file.read(4096)
    except (OSError, UnicodeError) as error:
        raise ArgumentTypeError(f"cannot read {path}: {error}") from None
