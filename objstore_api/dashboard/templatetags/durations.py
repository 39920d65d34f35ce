"""Lengths of time, rounded for reading: `{% load durations %}`."""

from datetime import datetime

from django import template
from django.utils.html import format_html

from objstore_core.base import clock

register = template.Library()


@register.filter
def duration(seconds: float | None) -> str:
    if seconds is None:
        return "–"
    for unit, length_s in (("d", 86400), ("h", 3600), ("min", 60), ("s", 1), ("ms", 0.001)):
        if seconds >= length_s:
            amount = seconds / length_s
            return f"{round(amount, 1 if amount < 10 else 0):g}\N{NO-BREAK SPACE}{unit}"
    return "under 1 ms" if seconds else "0 s"


@register.filter
def relative(moment: datetime | None) -> str:
    if not moment:
        return "–"
    ahead_s = round((moment - clock.now()).total_seconds())
    text = f"in {duration(ahead_s)}" if ahead_s > 0 else f"{duration(-ahead_s)} ago"
    exact = moment.isoformat(timespec="seconds")
    return format_html(
        '<time datetime="{0}" title="{0}">{1}</time>', exact, text if ahead_s else "now"
    )
