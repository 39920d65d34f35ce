"""Takes over where the merged versions are stored: segments, remote copies and drives."""

from __future__ import annotations

from objstore_site.recovery.staging import Staged

# A pack that is still open grows, so it holds whatever was committed into it.
_FITS = """
coalesce({row}.state <> 'dead' AND ({row}.state = 'open' OR {row}.size >= (
    SELECT size FROM reach WHERE reach.id = {row}.id)) AND {row}.state <> 'writing', false)
"""
_IS_NEEDED = "EXISTS (SELECT FROM reach WHERE reach.id = t.id)"
_OWN_FITS = f"EXISTS (SELECT FROM segment own WHERE own.id = t.id AND {_FITS.format(row='own')})"


def take_segments(stage: Staged, is_ours: str) -> None:
    """`is_ours` is the condition for rows that stay as they are unless data needs the other."""
    fits = f"(t.state = 'writing' OR {_FITS.format(row='t')})"
    stage.take(
        "segment",
        f"CASE WHEN {_IS_NEEDED} THEN NOT EXISTS (SELECT FROM segment own WHERE own.id = t.id)"
        f" OR {fits} AND NOT (({is_ours} OR t.state = 'writing') AND {_OWN_FITS})"
        f" ELSE NOT ({is_ours}) END",
    )


def take_remote_copies(stage: Staged, is_ours: str) -> None:
    """A copy that no version needs is released afterwards, and so deleted in time."""
    missing = "NOT EXISTS (SELECT FROM remote_copy own WHERE own.id = t.id)"
    is_needed = "t.id IN (SELECT id FROM needed_copy)"
    is_unfinished = "t.id IN (SELECT id FROM remote_copy WHERE state <> 'live')"
    stage.take(
        "remote_copy",
        f"NOT ({is_ours}) OR {is_needed} AND t.state = 'live' AND ({missing} OR {is_unfinished})",
    )
