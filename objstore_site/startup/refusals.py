"""The part of the start's decision that says when no step is safe. Every function is pure."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from enum import StrEnum, auto
from itertools import chain
from pathlib import Path

from objstore_site.home import contents
from objstore_site.startup.facts import CopyFacts, DriveState, Facts, Server


class Reason(StrEnum):
    """Why a start is refused."""

    COPY_SHARES_FILES = auto()
    COPY_OF_MEMBER = auto()
    COPY_SHARES_SERVERS = auto()
    DRIVE_OF_OTHER_HOME = auto()
    DRIVE_DISPUTED = auto()
    DRIVE_OF_OTHER_STORE = auto()
    DRIVE_MUST_BE_ADDED = auto()
    OTHER_CLUSTER = auto()
    HOME_UNMOUNTED = auto()
    MEMBER_WITHOUT_KEYS = auto()
    KEYS_LOST = auto()
    SECRET_NEEDED = auto()
    DATABASE_UNMOUNTED = auto()
    DATABASE_ELSEWHERE = auto()
    DATABASE_AND_DRIVES_MISSING = auto()
    DATABASE_VOLUME = auto()
    DATABASE_DAMAGED = auto()


@dataclass(frozen=True)
class Refusal:
    """`message` names the cause and what to do."""

    reason: Reason
    message: str


def find(facts: Facts) -> Refusal | None:
    """The first reason not to start."""
    home = facts.home
    found = chain(of_copy(home.path, home.copy), _drives(facts), _keys(facts), _database(facts))
    return next(found, None)


def of_copy(home: Path, copy: CopyFacts | None) -> Iterator[Refusal]:
    """A copy must not use the original's servers. This holds for every command."""
    if copy is None:
        return
    start = f"{home} is a copy of the store in {copy.original}, and"
    end = f"Nothing was changed. If the copy replaces the original, first rename {copy.original}."
    if copy.shares_database_files:
        problem = "shares its database's files through links. Copy it with `cp -aL`."
        yield Refusal(Reason.COPY_SHARES_FILES, f"{start} {problem} {end}")
    if copy.shares_membership:
        problem = "would take its place among other hosts."
        yield Refusal(Reason.COPY_OF_MEMBER, f"{start} {problem} {end}")
    if copy.shares_servers:
        problem = "needs a PostgreSQL and a Redis of its own."
        yield Refusal(Reason.COPY_SHARES_SERVERS, f"{start} {problem} {end}")


def of_shared_drive(home: Path, drive: Path, owner: Path) -> Refusal:
    """Two homes must not use one drive."""
    return Refusal(
        Reason.DRIVE_OF_OTHER_HOME,
        f"The drive {drive} belongs to the store in {owner}, so {home} does not use it."
        f" Name the copy's own drives or, if this home replaces that one, rename {owner}.",
    )


def of_disputed_drive(home: Path, drive: Path, former: Path, remedy: str) -> Refusal:
    """While the former home's disk is away, a copy cannot be told from a move."""
    return Refusal(
        Reason.DRIVE_DISPUTED,
        f"The drive {drive} was last used by the home {former}, whose disk is not available, so"
        f" nothing was changed. If {home} replaces that home for good, {remedy}.",
    )


def of_damage(damage: str) -> Refusal:
    """For a damaged database that this host cannot rebuild alone."""
    return Refusal(
        Reason.DATABASE_DAMAGED,
        f"The database is damaged, and the start cannot replace it from the drives here: {damage}"
        " Make all drives available, move it away, and run `objstore rebuild`.",
    )


def _drives(facts: Facts) -> Iterator[Refusal]:
    home, given = facts.home.path, facts.invocation.drives
    for drive in facts.drives:
        if drive.other_home:
            yield of_shared_drive(home, drive.path, drive.other_home)
    if (disputed := facts.home.disputed_drives) and facts.home.moved_from:
        outer = [one.path for one in facts.drives if not one.path.is_relative_to(home)]
        remedy = f"start it once with {_command(facts.invocation.command, '--home', home, *outer)}"
        yield of_disputed_drive(home, disputed[0], facts.home.moved_from, remedy)
    foreign = [one for one in facts.drives if one.state is DriveState.OTHER_STORE]
    # At a known path, such a drive is merely left out.
    if paths := [one.path for one in foreign if not one.was_used and one.path in given]:
        command = _command(facts.invocation.command, "--home", home / contents.HOME, *paths)
        yield Refusal(
            Reason.DRIVE_OF_OTHER_STORE,
            f"{paths[0]} is a drive of another store than the one in {home}, so nothing was"
            f" changed. If that store has lost its home, start it with {command} from now on, and"
            f" keep {home}, which then holds both stores.",
        )
    if facts.recorded and facts.recorded.inner_drives() and facts.home.is_new and facts.present:
        unknown = [one.path for one in facts.drives if one.path in given and not one.was_used]
        if new := [path for path in unknown if path not in facts.present]:
            named = [path for path in given if path in facts.present]
            yield Refusal(
                Reason.DRIVE_MUST_BE_ADDED,
                f"This store keeps drives in its home, so {new[0]} cannot be named as a new one."
                f" Start it with {_command(facts.invocation.command, '--home', home, *named)},"
                " and then use `objstore drive add PATH`.",
            )


def _keys(facts: Facts) -> Iterator[Refusal]:
    home, keys = facts.home, facts.keys
    if home.missed_cluster:
        yield Refusal(
            Reason.OTHER_CLUSTER,
            f"{home.path} is not the home of a host of the cluster {home.missed_cluster}, so"
            " nothing was changed. Mount that home or, if it is lost, replace this host with"
            " `objstore cluster join TOKEN DRIVE`.",
        )
    if keys.are_in_home:
        return
    if home.unmounted_at:
        elsewhere = ", or name a new home with `--home DIRECTORY`" if facts.present else ""
        inner = "/".join(facts.recorded.home.root()) if facts.recorded else ""
        new = f"an empty disk or its directory /{inner}" if inner else "a whole empty disk"
        yield Refusal(
            Reason.HOME_UNMOUNTED,
            f"The disk of the home {home.path} is not mounted at {home.unmounted_at}, so nothing"
            f" was changed. Mount it. If it is lost, mount {new} there{elsewhere}.",
        )
    if not facts.has_journal:
        return
    start = f"The drives hold a store, but {home.path} lacks its keys."
    if facts.has_other_hosts:
        yield Refusal(
            Reason.MEMBER_WITHOUT_KEYS,
            f"{start} Mount the home or, if it is lost, replace this host with"
            " `objstore cluster join TOKEN DRIVE`.",
        )
    if not keys.are_on_drives:
        yield Refusal(
            Reason.KEYS_LOST,
            f"{start} Mount the home, or name it with --home. If it is lost, run"
            f" {_command('keys', 'import', 'FILE', '--home', home.path)} and start again. Without"
            f" an export, {_rebuild(facts, '--without-keys')} recovers the unencrypted objects.",
        )
    if not keys.has_secret:
        yield Refusal(
            Reason.SECRET_NEEDED,
            f"{start} To take them from the drives, start with the store's root password, or with"
            " OBJSTORE_KEYS_PASSPHRASE_FILE.",
        )


def _database(facts: Facts) -> Iterator[Refusal]:
    database = facts.database
    is_embedded = database.server is Server.EMBEDDED
    if database.damage and not facts.can_replace_database:
        yield of_damage(database.damage)
    if is_embedded and not (database.exists or facts.has_other_hosts):
        yield from _missing_database(facts)
    if database.capabilities.owner_and_mode is False and not database.is_private:
        yield Refusal(
            Reason.DATABASE_VOLUME,
            f"The file system of {facts.home.path} has a fixed owner or mode, as an SMB share"
            " does, but PostgreSQL needs a directory that only its own user can access. Put the"
            " database on a local disk with `--home DIRECTORY`. The drives can stay here.",
        )


def _missing_database(facts: Facts) -> Iterator[Refusal]:
    if point := facts.database.unmounted_at:
        yield Refusal(
            Reason.DATABASE_UNMOUNTED,
            f"The database's disk is not mounted at {point}. Mount it or, if it is lost, run"
            f" {_command('rebuild', '--home', facts.home.path)}.",
        )
    recorded = facts.recorded
    if facts.has_journal and recorded and recorded.database_server:
        yield Refusal(
            Reason.DATABASE_ELSEWHERE,
            "This store last ran with an external PostgreSQL. Set OBJSTORE_DATABASE_URL or, if"
            f" that database is lost, run {_rebuild(facts)}.",
        )
    if facts.has_journal and not (recorded or facts.database.has_predecessor):
        yield Refusal(
            Reason.DATABASE_ELSEWHERE,
            "The drives hold a store, but do not say where its database was. Set"
            f" OBJSTORE_DATABASE_URL or, if the database is lost, run {_rebuild(facts)}.",
        )
    away = (DriveState.UNMOUNTED, DriveState.FAILING)
    awaited = [one.path for one in facts.drives if one.was_used and one.state in away]
    if awaited and not facts.present:
        yield Refusal(
            Reason.DATABASE_AND_DRIVES_MISSING,
            "The database is missing, and no drive is available to rebuild it from. Mount"
            f" {', '.join(map(str, awaited))}.",
        )


def _rebuild(facts: Facts, *options: str) -> str:
    drives = [word for path in facts.present for word in ("--drive", str(path))]
    return _command("rebuild", *options, "--home", facts.home.path, *drives)


def _command(*words: str | Path) -> str:
    return f"`{shlex.join(['objstore', *map(str, words)])}`"
