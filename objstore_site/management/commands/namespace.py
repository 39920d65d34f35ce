"""`objstore namespace`: found a namespace, add cells, and act when one fails."""

from __future__ import annotations

import sys
import time
from argparse import ArgumentParser, BooleanOptionalAction
from typing import Any

from django.core.management.base import CommandError

from objstore_core.base import namespace
from objstore_core.base.config import config
from objstore_core.base.errors import StoreError
from objstore_core.base.wording import counted
from objstore_core.django_helpers.commands import ACTOR, Answer, NounCommand, Options, table
from objstore_features.namespace import membership, placing, status
from objstore_features.namespace.directory import cells, promotion, propagation, replica
from objstore_features.namespace.models import CellStatus, Mirror
from objstore_features.namespace.transport import calls
from objstore_site.cell import first_credentials
from objstore_site.local.home import Home

_PORT_WITHIN_S = 60.0
_COLUMNS = ("name", "region", "state", "is_directory", "buckets", "fill", "standby_lag_s")


class Command(NounCommand):
    help = "Join stores into one namespace of buckets and identities, and fail over between them."

    def verbs(self) -> None:
        _own_options(self.verb("init", self.init, "Make this store the first cell."))
        self.verb("token", self.token, "Print a token with which one cell can join, for an hour.")
        join = self.verb("join", self.join, "Make this running, empty store a cell.")
        join.add_argument(
            "token", metavar="TOKEN", help="The output of `namespace token`; - reads it from stdin."
        )
        _own_options(join)
        self.verb("status", self.status, "Show the cells, this cell's mirrors, and problems.")
        change = self.verb("set", self.set, "Change one cell, or all of them.")
        change.add_argument(
            "cell", metavar="CELL", nargs="?", help="The cell to change; default: all cells."
        )
        change.add_argument(
            "--address",
            action="append",
            metavar="HOST:PORT",
            help="An address of the cell. Those given replace all earlier ones.",
        )
        change.add_argument(
            "--accept-buckets", action=BooleanOptionalAction, help="Whether it gets new buckets."
        )
        change.add_argument(
            "--default-standby", metavar="CELL", help="For new buckets: a cell, auto or none."
        )
        self.verb("promote", self.promote, "Move the directory to this cell.")
        for name, does, says in (
            ("failover", self.failover, "Make the standbys of a cell's buckets their homes."),
            ("failback", self.failback, "Move the buckets back that failed over from a cell."),
        ):
            self.verb(name, does, says).add_argument(
                "cell", metavar="CELL", help="The name of the cell that failed."
            )
        remove = self.verb("remove", self.remove, "Remove a cell that is shut down for good.")
        remove.add_argument("cell", metavar="CELL", help="The cell's name.")
        remove.add_argument(
            "--forget-buckets", action="store_true", help="Free the names of the buckets it had."
        )
        resolve = self.verb(
            "resolve", self.resolve, "Rename a bucket whose name another cell holds."
        )
        resolve.add_argument("bucket", metavar="NAME", help="The bucket's present name.")
        resolve.add_argument("--rename", required=True, metavar="NEW_NAME", help="Its new name.")

    def init(self, options: Options) -> Answer:
        cells.found(options["name"], options["address"] or (), ACTOR)
        return self._joined(options)

    def token(self, options: Options) -> Answer:
        token = cells.issue_token(ACTOR)
        return {"token": token} if options["json"] else token

    def join(self, options: Options) -> Answer:
        token = sys.stdin.read(64 << 10) if options["token"] == "-" else options["token"]
        cells.join(token, options["name"], options["address"] or (), ACTOR)
        replica.pull()
        first_credentials.replace(membership.require(), Home(config().home))
        return self._joined(options)

    def status(self, options: Options) -> Answer:
        found = status.describe()
        mirrors = [status.of_mirror(one) for one in Mirror.objects.order_by("bucket_name", "cell")]
        if options["json"]:
            return found | {"mirrors": mirrors}
        rows = [{name: cell[name] for name in _COLUMNS} for cell in found["cells"]]
        for row in rows:
            row["fill"] = None if row["fill"] is None else f"{row['fill']:.0%}"
        sections = [f"This is the cell {found['cell']}.", table(rows)]
        sections += [table(mirrors)] if mirrors else []
        return "\n\n".join([*sections, "\n".join(found["problems"]) or "There are no problems."])

    def set(self, options: Options) -> Answer:
        given = {
            "addresses": options["address"],
            "accepts_buckets": options["accept_buckets"],
            "default_standby": options["default_standby"],
        }
        changes = {name: value for name, value in given.items() if value is not None}
        if not changes:
            raise CommandError("Specify --address, --accept-buckets or --default-standby.")
        self._warn(cells.change(options["cell"], changes, ACTOR))
        return self.status(options)

    def promote(self, options: Options) -> Answer:
        outcome = promotion.promote(ACTOR)
        self._warn(outcome["cells_behind"])
        if not outcome["is_handed_over"]:
            self.stderr.write(
                f"{outcome['former_directory']} did not answer. It gives up the directory when it"
                " returns. Changes that only it has, such as a revocation, must be made again."
            )
        return outcome

    def failover(self, options: Options) -> Answer:
        outcome = placing.fail_over(options["cell"], ACTOR)
        if left := outcome["without_standby"]:
            self.stderr.write(
                f"Without a complete standby, so still in {options['cell']}:"
                f" {counted(left, 'bucket')}, such as {outcome['examples'][0]}."
            )
        return outcome

    def failback(self, options: Options) -> Answer:
        outcomes = placing.fail_back(options["cell"], ACTOR)
        if failed := [one for one in outcomes if one["error"]]:
            raise CommandError("\n".join(f"{one['bucket']}: {one['error']}" for one in failed))
        return outcomes

    def remove(self, options: Options) -> Answer:
        self._warn(cells.remove(options["cell"], ACTOR, options["forget_buckets"]))
        return None

    def resolve(self, options: Options) -> Answer:
        placing.rename_conflict(options["bucket"], options["rename"], ACTOR)
        return None

    def _warn(self, behind: list[str]) -> None:
        if behind:
            self.stderr.write(propagation.warning(behind))

    def _joined(self, options: Options) -> Answer:
        """Wait until the cell's port answers the directory, and every process knows of the join."""
        here, deadline = membership.require(), time.monotonic() + _PORT_WITHIN_S
        earliest = time.monotonic() + namespace.UNJOINED_POLL_S + namespace.POLL_S
        while (problem := _port_problem(here)) and time.monotonic() < deadline:
            time.sleep(0.25)
        if problem:
            raise CommandError(
                f"This store is now the cell {here.cell}, but the directory cannot reach its cell"
                f" port. {problem} `objstore run` opens that port by itself; elsewhere, start"
                " `objstore serve cell`. `objstore namespace set` corrects the address."
            )
        time.sleep(max(earliest - time.monotonic(), 2 * namespace.POLL_S))
        return self.status(options)


def _own_options(parser: ArgumentParser) -> None:
    parser.add_argument("--name", help="This cell's name. Default: its region.")
    parser.add_argument(
        "--address",
        action="append",
        metavar="HOST[:PORT]",
        help="Where other cells reach this one; once for each host. Default: where S3 listens.",
    )


def _port_problem(here: membership.Membership) -> str:
    try:
        problem: Any = calls.call_directory(here, cells.probe_cell, name=here.cell)
    except StoreError as error:
        return error.message
    has_reported = CellStatus.objects.filter(name=here.cell).exists()
    return str(problem or ("" if has_reported else "It has not reported yet."))
