"""`keys status`, and the findings about keys that `doctor` shares with it."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from objstore_core.base import key_files
from objstore_core.base.config import Config
from objstore_core.base.key_files import Kind, Phase
from objstore_core.django_helpers.commands import table
from objstore_site.keys import authority, nodes, resealing
from objstore_site.keys.nodes import NodeState
from objstore_site.system.findings import Finding

EXPORT = "Run `objstore keys export FILE`, and keep the file away from the cluster."


def report(config: Config) -> dict[str, Any]:
    """This host's keys, each node's, the stored secrets, and what is left to do."""
    states, counts = nodes.survey(), resealing.count()
    document: dict[str, Any] = {}
    for kind in Kind:
        keys = nodes.own_file(kind)
        document[kind] = {
            "generation": len(keys.generations),
            "fingerprint": keys.fingerprints[-1],
            "phase": keys.phase,
        }
    document["nodes"] = [
        {"name": node.name, "address": node.address}
        | {f"{kind}_key": _summary(node, kind) for kind in Kind}
        | {"problem": node.problem}
        for node in states
    ]
    document["secrets"] = {state: counts[state] for state in ("current", "outdated", "unreadable")}
    findings = list(check(config, states))
    if counts["outdated"] and document[Kind.MASTER]["phase"] is Phase.FINISHED:
        problem = "Some secrets are encrypted with an earlier master key, as after a restore."
        findings.append(Finding(problem, "Run `objstore keys rotate master`.", "warning"))
    document["findings"] = findings
    return document


def to_text(document: dict[str, Any]) -> str:
    keys = [{"key": kind, **document[kind]} for kind in Kind]
    nodes_ = [
        row | {name: _cell(row[name]) for name in ("master_key", "node_key")}
        for row in document["nodes"]
    ]
    counts = ", ".join(f"{count} {state}" for state, count in document["secrets"].items())
    findings = [f"{one.problem} {one.fix}" for one in document["findings"]]
    return "\n\n".join([table(keys), table(nodes_), f"Stored secrets: {counts}.", *findings])


def check(config: Config, states: list[NodeState] | None = None) -> Iterator[Finding]:
    """Unfinished rotations, hosts with other keys, and a missing or outdated export."""
    states = nodes.survey() if states is None else states
    newest = []
    for kind in Kind:
        keys = nodes.own_file(kind)
        newest.append(keys.fingerprints[-1])
        files = {str(node): node.files[kind] for node in states if kind in node.files}
        if {keys.phase, *(file.phase for file in files.values())} != {Phase.FINISHED}:
            fix = f"Unless it is running, run `objstore keys rotate {kind}` again."
            yield Finding(f"The rotation of the {kind} key is not finished.", fix, "warning")
        elif others := [name for name, file in files.items() if not file.has(keys)]:
            yield Finding(
                f"The {kind} key of {', '.join(others)} differs from this host's.",
                "Compare them with `objstore keys status`, and copy the newer file.",
            )
    exports = [key_files.exported_fingerprints(config.nodes.key_file)]
    exports += [node.exported for node in states]
    # An export cannot be recorded next to read-only keys.
    if newest not in exports and key_files.is_writable(config.nodes.key_file):
        problem = "The last export of the keys is older than the last rotation."
        yield Finding(
            problem if any(exports) else "No export of the keys is recorded.", EXPORT, "warning"
        )
    if authority.is_outdated(config):
        problem = "This host still accepts Redis certificates of a retired node key."
        yield Finding(problem, authority.REMEDY, "warning")


def _summary(node: NodeState, kind: Kind) -> dict[str, Any] | None:
    file = node.files.get(kind)
    if file is None:
        return None
    return {"fingerprint": file.fingerprints[-1], "phase": file.phase, "writable": file.writable}


def _cell(summary: dict[str, Any] | None) -> str:
    if summary is None:
        return ""
    read_only = "" if summary["writable"] else ", read-only"
    return f"{summary['fingerprint']} {summary['phase']}{read_only}"
