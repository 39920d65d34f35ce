"""`manage.py keys`: export, import and rotate the keys that a store keeps in files."""

from __future__ import annotations

from argparse import ArgumentParser
from pathlib import Path

from django.core.management.base import CommandError

from objstore_core.base.config import config
from objstore_core.base.key_files import Kind, Phase
from objstore_core.django_helpers.commands import Answer, NounCommand, Options, number
from objstore_site.keys import authority, exporting, passphrase, status
from objstore_site.keys.rotation import GRACE_S, Rotation
from objstore_site.system.complaint import Complaint

# Data channels renew their capabilities every 10 s.
_MIN_GRACE_S = 12
_WEEK_S = 7 * 86_400


class Command(NounCommand):
    help = "Export, import and rotate the master key and the node key. For access keys, see `key`."

    def verbs(self) -> None:
        parser = self.verb("export", self._export, "Write all keys to one encrypted file.")
        _add_file(parser)
        parser.add_argument("--overwrite", action="store_true", help="Replace FILE if it exists.")

        parser = self.verb("import", self._import, "Restore the keys from an export.")
        _add_file(parser)
        parser.add_argument(
            "--with-host",
            action="store_true",
            help="Also restore the exporting host's address, membership, settings and drive paths.",
        )
        parser.add_argument(
            "--replace", action="store_true", help="Replace files that differ, and keep a copy."
        )

        parser = self.verb("rotate", self._rotate, "Replace a key on every host, or resume that.")
        parser.add_argument(
            "kind", choices=[kind.value for kind in Kind], help="Which key to replace."
        )
        parser.add_argument(
            "--wait",
            type=number(0, _WEEK_S),
            default=3600,
            metavar="SECONDS",
            help="How long to wait for a host that is down (default: 3600).",
        )
        parser.add_argument(
            "--grace",
            type=number(_MIN_GRACE_S, _WEEK_S),
            default=GRACE_S,
            metavar="SECONDS",
            help=f"How long nodes go on accepting the old node key (default: {GRACE_S}).",
        )
        parser.add_argument(
            "--output",
            type=Path,
            metavar="FILE",
            help="For read-only keys: write the next phase's key file, for you to install.",
        )
        parser.add_argument(
            "--shared-files",
            action="store_true",
            help="Confirm that processes on hosts without a node read a node's key files.",
        )

        self.verb("status", self._status, "Show each host's keys and what is left to do.")
        self.verb(
            "renew-authority",
            lambda options: authority.renew(config()),
            "Stop accepting Redis certificates of a retired node key on this host.",
        )

    def _export(self, options: Options) -> Answer:
        secret = passphrase.read(options["passphrase_file"], is_new=True)
        file = options["file"]
        names = exporting.export_keys(config(), file, secret, overwrite=options["overwrite"])
        if options["json"]:
            return {"file": file, "contents": names}
        return f"Wrote {', '.join(names)} to {file}. Keep it away from the cluster."

    def _import(self, options: Options) -> Answer:
        secret = passphrase.read(options["passphrase_file"], is_new=False)
        try:
            return exporting.import_keys(
                config(),
                options["file"],
                secret,
                with_host=options["with_host"],
                replace=options["replace"],
            )
        except Complaint as why:
            raise CommandError(str(why)) from None

    def _rotate(self, options: Options) -> Answer:
        kind, output = Kind(options["kind"]), options["output"]
        rotation = Rotation(
            kind=kind,
            say=lambda text: self.stderr.write(text, style_func=str),
            wait_s=options["wait"],
            grace_s=options["grace"],
            output=output,
            shared_files=options["shared_files"],
        )
        try:
            result = rotation.run()
        except KeyboardInterrupt:
            raise CommandError("Interrupted. Run the command again to resume.") from None
        if result.is_installed:
            message = f"Rotated the {kind} key. Earlier exports lack it. {status.EXPORT}"
            if authority.is_outdated(config()):
                message += f"\nRedis still has a certificate of the old key. {authority.REMEDY}"
        else:
            then = "run this command again"
            if result.phase is Phase.FINISHED:
                then = "check `objstore keys status` and export the keys again"
            message = (
                f"Wrote the {result.phase} key file to {output}. Install it as the {kind} key on"
                f" every host, wait until every process can read it, then {then}."
            )
        if options["json"]:
            return {"phase": result.phase, "installed": result.is_installed, "message": message}
        return message

    def _status(self, options: Options) -> Answer:
        document = status.report(config())
        return document if options["json"] else status.to_text(document)


def _add_file(parser: ArgumentParser) -> None:
    # Otherwise `--passphrase SECRET` would be taken for a file's name, and shown in an error.
    parser.allow_abbrev = False
    parser.add_argument(
        "file", type=Path, metavar="FILE", help="The encrypted file of exported keys."
    )
    parser.add_argument(
        "--passphrase-file",
        type=Path,
        metavar="PATH",
        help="Read the passphrase from this file's first line. Default: a prompt, or stdin.",
    )
