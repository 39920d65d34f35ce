"""What applying a file changed, or would change."""

from __future__ import annotations

import json
from dataclasses import dataclass, field

from objstore_site.declarations.references import SECRET_FIELDS
from objstore_site.declarations.source import Json


@dataclass
class Report:
    """Its fields are those of `--json`."""

    dry_run: bool
    changes: list[Json] = field(default_factory=list)
    unchanged: int = 0
    skipped: list[str] = field(default_factory=list)
    kept: list[Json] = field(default_factory=list)

    def add_change(self, resource: str, before: Json | None, after: Json) -> None:
        """Note the fields that differ, without the values of secrets."""
        old, fields = before or {}, {}
        for name in after | old:
            pair = {"before": old.get(name), "after": after.get(name)}
            if pair["before"] == pair["after"] or (before is None and after[name] in ("", [], {})):
                continue
            if name in SECRET_FIELDS:
                pair = {side: value and "(hidden)" for side, value in pair.items()}
            fields[name] = pair
        action = "create" if before is None else "update"
        self.changes.append({"action": action, "resource": resource, "fields": fields})

    def to_text(self) -> str:
        """What is kept, each change with its fields, and the totals."""
        lines = [f"keep {describe_kept(one)}" for one in self.kept]
        for change in self.changes:
            lines.append(f"{change['action']} {change['resource']}")
            for name, pair in change["fields"].items():
                old = "" if pair["before"] is None else f"{_shown(pair['before'])} -> "
                lines.append(f"  {name}: {old}{_shown(pair['after'])}")
        lines += [f"skip {reason}" for reason in self.skipped]
        changed = f"{len(self.changes)} {'to change' if self.dry_run else 'changed'}"
        lines.append(f"{changed}, {self.unchanged} unchanged, {len(self.skipped)} skipped.")
        return "\n".join(lines)


def describe_kept(kept: Json) -> str:
    """An item of `Report.kept` as text."""
    fields = f": {', '.join(kept['fields'])}" if kept["fields"] else ""
    return f"{kept['resource']}{fields} (not in the file)"


def _shown(value: object) -> str:
    return json.dumps(value, ensure_ascii=False, default=str)
