"""The data that charts.js draws."""

from __future__ import annotations

from datetime import date, datetime

import orjson


def chart_context(
    times: list[datetime] | list[date], title: str, unit: str, summary: str, series: object
) -> dict[str, str]:
    """`unit` names a format in charts.js, and `series` maps labels to values.

    Times are drawn as lines, and dates as bars.
    """
    kind = "line" if isinstance(times[0], datetime) else "bar"
    data = orjson.dumps({"type": kind, "times": times, "unit": unit, "series": series}).decode()
    return {"title": title, "summary": summary, "data": data}
