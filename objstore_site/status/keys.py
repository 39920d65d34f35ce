"""Where a cluster's keys are kept. For a single host, its start posts a notice instead."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from urllib.parse import urlsplit

from objstore_core.base import key_files
from objstore_core.base.config import Config
from objstore_core.base.key_files import Kind, Phase
from objstore_core.tenants.models import Audit
from objstore_site.home import membership
from objstore_site.home.drives import remembered_drives
from objstore_site.keys import nodes, on_drives
from objstore_site.keys.nodes import NodeState
from objstore_site.keys.status import EXPORT
from objstore_site.status.report import Problem, Report, State
from storage_nodes.models import Node


def survey_keys(report: Report, config: Config, ask: Collection[str]) -> None:
    """Like `add_keys`, with the answers of the nodes named in `ask`."""
    states = nodes.registered()
    if ask:
        states = nodes.survey(down=[node.name for node in states if node.name not in ask])
    add_keys(report, config, states)


def add_keys(report: Report, config: Config, states: Sequence[NodeState]) -> None:
    """Say who has the current keys, and warn if the cluster has only one place for them."""
    report.problems += _removed_hosts()
    if not key_files.is_writable(config.nodes.key_file):
        return  # they are managed elsewhere, and no export can be recorded
    newest = {kind: nodes.own_file(kind).fingerprints[-1] for kind in Kind}
    holders = {
        urlsplit(node.address).hostname
        for node in states
        if all(
            kind in node.files and newest[kind] in node.files[kind].fingerprints for kind in Kind
        )
    }
    exports = [key_files.exported_fingerprints(config.nodes.key_file)]
    exports += [node.exported for node in states]
    found = f"They were found on {len(holders)} {'host' if len(holders) == 1 else 'hosts'}"
    if list(newest.values()) in exports:
        report.keys = f"{found}, and have been exported."
        return
    report.keys = f"{found}, with no record of an export."
    if on_drives.is_enabled(config):
        return
    report.keys += " You need one if every home is lost."
    host = membership.read(config.home)
    own = (host and host.node) or membership.FIRST_NODE
    if own not in (node.name for node in states) and Node.objects.filter(name=own).exists():
        return  # this host's drives were removed, so the remaining nodes are on another host
    is_alone = len({urlsplit(node.address).hostname for node in states}) == 1
    drives = remembered_drives(config.home)
    if is_alone and not all(drive.is_relative_to(config.home) for drive in drives):
        problem = (
            f"The keys are only in {config.crypto.master_key_file.parent}, because the cluster has"
            " no other host. If that disk fails, all access keys and encrypted objects are lost."
        )
        report.problems.append(Problem(State.WARNING, problem, EXPORT, "keys", own))


def _removed_hosts() -> Iterator[Problem]:
    """A host has a key until a rotation that began after its removal has finished."""
    entries = Audit.objects.filter(action__in=("cluster.remove_host", "keys.rotate"))
    holders: dict[str, set[str]] = {kind: set() for kind in Kind}
    left_out: dict[str, set[str]] = {}
    for entry in entries.order_by("id"):
        if entry.action == "cluster.remove_host":
            for hosts in holders.values():
                hosts.add(entry.subject)
        elif entry.detail.get("phase") == Phase.STAGED:
            left_out[entry.subject] = set(holders[entry.subject])
        elif entry.detail.get("phase") == Phase.FINISHED:
            holders[entry.subject] -= left_out.get(entry.subject, set())
    for host in sorted(set().union(*holders.values())):
        commands = [f"`objstore keys rotate {kind}`" for kind in Kind if host in holders[kind]]
        text = f"The removed host {host} still has keys of this store, unless it was wiped."
        fix = f"Run {' and '.join(commands)}, and export the keys again."
        yield Problem(State.WARNING, text, fix, "keys-on-removed-host", host)
