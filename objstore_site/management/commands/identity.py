"""`manage.py identity`: LDAP directories, OIDC issuers and their mappings."""

from __future__ import annotations

import sys
from argparse import ArgumentParser, ArgumentTypeError, BooleanOptionalAction
from pathlib import Path
from typing import Any

from objstore_core.base.errors import NoSuchEntity
from objstore_core.django_helpers.commands import ACTOR, Answer, NounCommand, Options, Verb
from objstore_core.tenants.iam.external import IdentitySource
from objstore_features.identity import grants, mappings, probes, sources
from objstore_features.identity.options import FIELDS, KINDS, MAX_PEM_LENGTH
from objstore_features.identity.sync import Synchronization

_LISTED = ("name", "kind", "enabled", "tenant", "synchronized", "problem")


class Command(NounCommand):
    help = "Log-ins through LDAP, Active Directory and OpenID Connect."

    def verbs(self) -> None:
        add = self._named("add", self.add, "Add an LDAP directory or an OIDC issuer.")
        add.add_argument("--kind", required=True, choices=list(KINDS), help="The protocol.")
        _add_settings(add)
        _add_settings(self._named("set", self.change, "Change a source."))
        self.verb("list", self.list_sources, "List the sources.")
        self._named("show", self.show, "Describe a source.")
        self._named("remove", self.remove, "Delete a source, and its people's users and keys.")
        test = self._named("test", self.test, "Contact a source.")
        test.add_argument("--user", default="", help="Show what this name or DN would get.")
        sync = self._named("sync", self.sync, "Apply departures and changed groups now.")
        sync.add_argument("--force", action="store_true", help="Believe empty answers.")
        put = self._named(
            "map", self.put_mapping, "Create or change the mapping of a group or user."
        )
        _add_subject(put)
        put.add_argument("--tenant", help="By default the source's tenant, or else the first one.")
        put.add_argument(
            "--policy",
            action="append",
            help="A policy's name or ARN. Repeat it for each, or give an empty one for none.",
        )
        put.add_argument("--role", choices=grants.ROLES, help="By default, tenant_user.")
        _add_subject(self._named("unmap", self.remove_mapping, "Delete a mapping."))
        self._named("mappings", self.list_mappings, "List a source's mappings.")
        self._named("accounts", self.list_accounts, "List the people who have an account.")

    def _named(self, verb: str, does: Verb, says: str) -> ArgumentParser:
        parser = self.verb(verb, does, says)
        parser.add_argument("name", metavar="SOURCE", help="The source's name.")
        return parser

    def add(self, options: Options) -> Answer:
        source = sources.create(ACTOR, options["name"], options["kind"], **_settings(options))
        return sources.describe(source)

    def change(self, options: Options) -> Answer:
        return sources.describe(sources.update(ACTOR, options["name"], **_settings(options)))

    def list_sources(self, options: Options) -> Answer:
        found = map(sources.describe, IdentitySource.objects.order_by("name"))
        return [{name: one[name] for name in _LISTED} for one in found]

    def show(self, options: Options) -> Answer:
        return sources.describe(sources.find(options["name"]))

    def remove(self, options: Options) -> Answer:
        sources.delete(ACTOR, options["name"])
        return None

    def test(self, options: Options) -> Answer:
        return probes.probe(sources.find(options["name"]), options["user"].strip())

    def sync(self, options: Options) -> Answer:
        return Synchronization(sources.find(options["name"]), force=options["force"]).run()

    def put_mapping(self, options: Options) -> Answer:
        policies = options["policy"] and list(filter(None, options["policy"]))
        given = {"tenant": options["tenant"], "policies": policies, "role": options["role"]}
        return mappings.describe(mappings.put(ACTOR, *_subject(options), **given))

    def remove_mapping(self, options: Options) -> Answer:
        source, kind, subject = _subject(options)
        if (mapping := mappings.lookup(source, kind, subject)) is None:
            raise NoSuchEntity(f"The {kind} {subject} is not mapped.")
        mappings.remove(ACTOR, mapping)
        return None

    def list_mappings(self, options: Options) -> Answer:
        found = mappings.listing().filter(source=sources.find(options["name"]))
        return [mappings.describe(one) for one in found]

    def list_accounts(self, options: Options) -> Answer:
        found = sources.find(options["name"]).accounts.select_related("user__tenant")
        return [
            {
                "name": one.name,
                "tenant": one.user.tenant.name,
                "user": one.user.name,
                "state": one.state,
                "suspended": one.user.suspended,
                "subject": one.subject,
            }
            for one in found.order_by("name")
        ]


def _add_settings(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--secret-file",
        dest="secret",
        type=_file_text,
        metavar="FILE",
        help="A file with the bind password or the client secret; - for standard input.",
    )
    parser.add_argument(
        "--tenant", help="Whose policies a claim may name, and whose admins may use `mc idp ldap`."
    )
    parser.add_argument(
        "--enabled",
        action=BooleanOptionalAction,
        help="The people of a disabled one are suspended.",
    )
    forms: dict[type, dict[str, Any]] = {
        bool: {"action": BooleanOptionalAction},
        int: {"type": int, "metavar": "N"},
        tuple: {"action": "extend", "nargs": "+", "metavar": "TEXT"},
        str: {"metavar": "TEXT"},
    }
    for name, option in FIELDS.items():
        form = forms[type(option.default)]
        if name == "ca_certificates":
            form = {"type": _file_text, "metavar": "FILE"}
        text = option.metadata["help"].replace("%", "%%")
        parser.add_argument(f"--{name.replace('_', '-')}", help=text, **form)


def _settings(options: Options) -> dict[str, Any]:
    names = ("secret", "tenant", "enabled", *FIELDS)
    return {name: options[name] for name in names if options[name] is not None}


def _add_subject(parser: ArgumentParser) -> None:
    either = parser.add_mutually_exclusive_group(required=True)
    either.add_argument("--group", help="A group's DN, or a value of the groups claim.")
    either.add_argument("--user", help="A person's DN or `sub` claim.")


def _subject(options: Options) -> tuple[IdentitySource, str, str]:
    kind = "user" if options["group"] is None else "group"
    return sources.find(options["name"]), kind, options[kind]


def _file_text(name: str) -> str:
    """Read while parsing, since the verb may run in another cell."""
    try:
        with sys.stdin.buffer if name == "-" else Path(name).open("rb") as file:
            content = file.read(4 * MAX_PEM_LENGTH)
        is_utf16 = content.startswith((b"\xff\xfe", b"\xfe\xff"))
        return content.decode("utf-16" if is_utf16 else "utf-8-sig").rstrip("\r\n")
    except OSError as error:
        raise ArgumentTypeError(f"{name} cannot be read: {error.strerror}") from None
    except UnicodeError:
        raise ArgumentTypeError(f"{name} is not a text file") from None
