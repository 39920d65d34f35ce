"""`objstore namespace`: found a namespace, add cells, and act when one fails."""

from __future__ import annotations

import sys
import time
from argparse import ArgumentParser, ArgumentTypeError, BooleanOptionalAction
from functools import partial
from typing import Any

from django.core.management.base import CommandError

from objstore_core.base import namespace
from objstore_core.base.config import config
from objstore_core.base.errors import StoreError
from objstore_core.base.settings import values
from objstore_core.base.wording import counted
from objstore_core.django_helpers.commands import ACTOR, Answer, NounCommand, Options, table
from objstore_features.namespace import membership, notices, placing, resolving, status
from objstore_features.namespace.directory import cells, promotion, propagation, replica
from objstore_features.namespace.failover import confirmation, service
from objstore_features.namespace.mirror import lag
from objstore_features.namespace.models import CellStatus, Mirror
from objstore_features.namespace.transport import calls
from objstore_site.cell import first_credentials
from objstore_site.home.directory import Home

_PORT_WITHIN_S = 60.0
# The sites may have to fetch etcd first.
_LEASES_WITHIN_S = 120.0
_COLUMNS = ("name", "region", "state", "is_directory", "buckets", "fill", "standby_lag_s")


class Command(NounCommand):
    help = "Join stores into one namespace of buckets and identities, and fail over between them."

    def verbs(self) -> None:
        _own_options(self.verb("init", self.init, "Make this store the first cell."))
        self.verb(
            "token", self.token, "Print a token with which one cell can join, for an hour."
        ).add_argument(
            "--cell", help="Let this cell, which has missed a rotation, fetch the secret with it."
        )
        join = self.verb("join", self.join, "Make this running, empty store a cell.")
        join.add_argument(
            "token", metavar="TOKEN", help="The output of `namespace token`; - reads it from stdin."
        )
        _own_options(join)
        self.verb("status", self.status, "Show the cells, this cell's mirrors, and problems.")
        self._set_verb()
        self.verb("promote", self.promote, "Move the directory to this cell.").add_argument(
            "--yes", action="store_true", help="Do not ask on a terminal if changes may be missing."
        )
        self._failover_verbs()
        self.verb(
            "confirm", self.confirm_cell, "Open the buckets that wait for an answer from a cell."
        ).add_argument("cell", metavar="CELL", help="A cell that is lost, or took nothing over.")
        self.verb("rotate-secret", self.rotate_secret, "Replace the secret that the cells share.")
        self.verb("dismiss", self.dismiss, "Clear this cell's notices of conflicts and failovers.")
        remove = self.verb("remove", self.remove, "Remove a cell that is shut down for good.")
        remove.add_argument("cell", metavar="CELL", help="The cell's name.")
        remove.add_argument(
            "--forget-buckets", action="store_true", help="Free the names of the buckets it had."
        )
        self._resolve_verb()

    def _set_verb(self) -> None:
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
        change.add_argument(
            "--auto-failover",
            choices=("on", "off"),
            help="Whether standbys and the directory take over from a lost cell by themselves.",
        )
        change.add_argument(
            "--witness", metavar="HOST[:PORT]", help="Where `objstore witness` is to run."
        )
        change.add_argument(
            "--max-lag",
            metavar="DURATION",
            type=_seconds,
            help="A standby that is further behind does not take over by itself. Default: 1h.",
        )

    def _resolve_verb(self) -> None:
        resolve = self.verb("resolve", self.resolve, "Decide about a closed or lost bucket here.")
        resolve.add_argument("bucket", metavar="NAME", help="The bucket's present name.")
        how = resolve.add_mutually_exclusive_group(required=True)
        how.add_argument("--rename", metavar="NEW_NAME", help="Open it under another name.")
        for flag, text in (
            ("--open", "Open what this cell has of it, under its own name."),
            ("--merge", "Send its versions to the bucket's home, also those deleted since."),
            ("--discard", "Remove this cell's closed copy, or free a lost bucket's name."),
        ):
            how.add_argument(flag, action="store_true", help=text)

    def _failover_verbs(self) -> None:
        over = self.verb(
            "failover", self.failover, "Make the standbys of a cell's buckets their homes."
        )
        back = self.verb(
            "failback", self.failback, "Move the buckets back that failed over from a cell."
        )
        for parser in (over, back):
            parser.add_argument("cell", metavar="CELL", help="The name of the cell that failed.")
        over.add_argument(
            "--bucket", action="append", metavar="NAME", help="Only this bucket; may be repeated."
        )
        over.add_argument(
            "--include-incomplete", action="store_true", help="Also open incomplete copies."
        )
        over.add_argument("--dry-run", action="store_true", help="Only say what would fail over.")

    def init(self, options: Options) -> Answer:
        cells.found(options["name"], options["address"] or (), ACTOR)
        return self._joined(options)

    def token(self, options: Options) -> Answer:
        token = cells.issue_token(ACTOR, options["cell"])
        return {"token": token} if options["json"] else token

    def join(self, options: Options) -> Answer:
        token = sys.stdin.read(64 << 10) if options["token"] == "-" else options["token"]
        is_new = membership.load() is None
        cells.join(token, options["name"], options["address"] or (), ACTOR)
        if is_new:
            replica.pull()
            first_credentials.replace(membership.require(), Home(config().home))
        return self._joined(options)

    def status(self, options: Options) -> Answer:
        found = status.describe()
        own, lags = Mirror.objects.order_by("bucket_name", "cell"), lag.of_mirrors()
        mirrors = [status.of_mirror(one, lags) for one in own]
        if options["json"]:
            return found | {"mirrors": mirrors}
        rows = [{name: cell[name] for name in _COLUMNS} for cell in found["cells"]]
        for row in rows:
            row["fill"] = None if row["fill"] is None else f"{row['fill']:.0%}"
        automatic = found["auto_failover"]["state"]
        sections = [f"This is the cell {found['cell']}. Automatic failover is {automatic}."]
        sections.append(table(rows))
        sections += [table(mirrors)] if mirrors else []
        return "\n\n".join([*sections, "\n".join(found["problems"]) or "There are no problems."])

    def set(self, options: Options) -> Answer:
        given = {
            "addresses": options["address"],
            "accepts_buckets": options["accept_buckets"],
            "default_standby": options["default_standby"],
        }
        changes = {name: value for name, value in given.items() if value is not None}
        if any(options[name] is not None for name in ("auto_failover", "witness", "max_lag")):
            if changes or options["cell"]:
                raise CommandError("Automatic failover is set alone, for the whole namespace.")
            return self._set_auto_failover(options)
        if not changes:
            raise CommandError(
                "Specify --address, --accept-buckets, --default-standby or --auto-failover."
            )
        self._warn(cells.change(options["cell"], changes, ACTOR))
        return self.status(options)

    def promote(self, options: Options) -> Answer:
        if not options["yes"] and self.can_ask(options) and (silent := promotion.unheard_cells()):
            self.confirm(
                f"No answer from: {', '.join(silent)}. Revocations that only those cells have will"
                " not apply here, and a directory that is only cut off keeps accepting changes."
                " Buckets that failed over to them unnoticed are served here as they were before."
            )
        outcome = promotion.promote(ACTOR)
        self._warn(outcome["cells_behind"])
        if not outcome["is_handed_over"]:
            self.stderr.write(
                f"{outcome['former_directory']} did not answer. It gives up the directory when it"
                " returns, and hands in the changes that only it has. Until then, a revocation"
                " among them does not apply."
            )
        return outcome

    def failover(self, options: Options) -> Answer:
        cell, includes = options["cell"], options["include_incomplete"]
        fail_over = partial(
            placing.fail_over, cell, ACTOR, buckets=options["bucket"], include_incomplete=includes
        )
        outcome = fail_over(dry_run=True)
        effect = "It is opened anyway." if includes else "--include-incomplete opens it anyway."
        for one in outcome["incomplete"]:
            self.stderr.write(
                f"The copy of {one['bucket']} in {one['cell']} is incomplete: {one['reason']}."
                f" {effect}"
            )
        outcome = outcome if options["dry_run"] else fail_over()
        if left := outcome["without_standby"]:
            self.stderr.write(
                f"Without a complete standby, so still in {options['cell']}:"
                f" {counted(left, 'bucket')}, such as {outcome['examples'][0]}."
            )
        return outcome if options["json"] else outcome | {"incomplete": len(outcome["incomplete"])}

    def confirm_cell(self, options: Options) -> Answer:
        count = confirmation.confirm(options["cell"], ACTOR)
        time.sleep(2 * namespace.POLL_S)  # until every process serves them
        text = f"This cell no longer waits for {options['cell']} ({counted(count, 'bucket')})."
        return {"buckets": count} if options["json"] else text

    def failback(self, options: Options) -> Answer:
        outcomes = placing.fail_back(options["cell"], ACTOR)
        if failed := [one for one in outcomes if one["error"]]:
            raise CommandError("\n".join(f"{one['bucket']}: {one['error']}" for one in failed))
        return outcomes

    def remove(self, options: Options) -> Answer:
        self._warn(cells.remove(options["cell"], ACTOR, options["forget_buckets"]))
        try:
            cells.rotate_secret(ACTOR)
        except StoreError as error:
            self.stderr.write(f"{options['cell']} is removed, but not shut out. {error.message}")
        return None

    def rotate_secret(self, options: Options) -> Answer:
        cells.rotate_secret(ACTOR)
        return {"rotated": True} if options["json"] else "Every cell has a new secret."

    def dismiss(self, options: Options) -> Answer:
        return {"dismissed": notices.dismiss(ACTOR)}

    def resolve(self, options: Options) -> Answer:
        name = options["bucket"]
        if options["rename"] is not None:
            resolving.rename(name, options["rename"], ACTOR)
        elif options["open"]:
            resolving.open_copy(name, ACTOR)
        elif options["merge"]:
            resolving.merge(name, ACTOR)
        else:
            resolving.discard(name, ACTOR)
        return None

    def _set_auto_failover(self, options: Options) -> Answer:
        is_on = options["auto_failover"] and options["auto_failover"] == "on"
        token, behind = service.change(is_on, options["witness"], options["max_lag"], ACTOR)
        self._warn(behind)
        if token is not None:
            text = (
                f"Automatic failover needs this to run at the witness:\n\nobjstore witness {token}"
            )
            return service.describe() | {"witness_token": token} if options["json"] else text
        deadline = time.monotonic() + _LEASES_WITHIN_S
        while is_on and not _is_protecting() and time.monotonic() < deadline:
            time.sleep(0.25)
        if is_on and service.describe()["state"] != "on":
            raise CommandError(" ".join(status.describe()["problems"]))
        return self.status(options)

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


def _seconds(text: str) -> int:
    try:
        return round(values.number(values.without_time_units(text.strip().lower())))
    except ValueError, OverflowError:
        raise ArgumentTypeError(f"expected a duration such as 15m, not {text!r}") from None


def _is_protecting() -> bool:
    found = service.describe()
    return found["state"] == "on" and all(site["is_up"] for site in found["sites"])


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
