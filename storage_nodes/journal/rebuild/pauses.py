"""Puts paused jobs back, so that work an operator has stopped stays stopped after a rebuild."""

from __future__ import annotations

from typing import Any

import psycopg

from storage_nodes.journal.rebuild.report import Report

# Work that is queued later under the same key joins these rows, and so stays paused.
_RESTORE = """
INSERT INTO job (id, family, subject, key, state, priority, done, attempts, token, owed_again,
                 cancel_requested, last_error, detail)
SELECT gen_random_uuid(), family, subject, key, 'paused', 0, 0, 0, 0, false, false, '', detail
  FROM job_pause
ON CONFLICT (family, key) DO UPDATE SET state = 'paused'
"""
# Earlier releases did not journal job types, but they did journal the audit entries about them.
_FROM_AUDIT = """
INSERT INTO job_family (name, paused, interval_s, steps_per_s)
SELECT subject,
       coalesce((array_agg(detail ->> 'paused' ORDER BY id DESC)
                 FILTER (WHERE detail ? 'paused'))[1]::boolean, false),
       (array_agg(detail ->> 'interval_s' ORDER BY id DESC)
        FILTER (WHERE detail ? 'interval_s'))[1]::numeric,
       (array_agg(detail ->> 'steps_per_s' ORDER BY id DESC)
        FILTER (WHERE detail ? 'steps_per_s'))[1]::float8
  FROM audit WHERE action IN ('family.pause', 'family.resume', 'family.set') GROUP BY subject
ON CONFLICT (name) DO NOTHING
"""
_PAUSED_TYPES = "SELECT name FROM job_family WHERE paused ORDER BY name"


def restore(connection: psycopg.Connection[tuple[Any, ...]], report: Report) -> None:
    """Call it once the journaled tables are filled. A restored job starts from its beginning."""
    if count := connection.execute(_RESTORE).rowcount:
        report.notes.append(f"Jobs that are still paused: {count}. See `objstore jobs list`.")
    connection.execute(_FROM_AUDIT)
    if names := [name for (name,) in connection.execute(_PAUSED_TYPES)]:
        report.notes.append(f"Job types that are still paused: {', '.join(names)}.")
