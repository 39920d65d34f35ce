"""The pieces that pages share: `{% load ui %}`."""

from __future__ import annotations

from datetime import UTC, datetime
from functools import lru_cache
from typing import Any

from django import forms, template
from django.utils import timezone
from django.utils.html import format_html
from lucide.templatetags.lucide import lucide

from objstore_api.dashboard.paging import pager

register = template.Library()
register.inclusion_tag("dashboard/parts/pager.html", takes_context=True)(pager)

_UNITS = ("B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB")


@register.filter
def size(value: object) -> str:
    if not isinstance(value, int | float):
        return "–"
    power = max(int(value).bit_length() - 1, 0) // 10
    return f"{value / 1024**power:.1f}".removesuffix(".0") + f"\N{NO-BREAK SPACE}{_UNITS[power]}"


@register.filter
def number(value: object) -> str:
    return f"{value:,.0f}" if isinstance(value, int | float) else "–"


@register.filter
def when(value: datetime | str | None) -> str:
    """A datetime or an ISO 8601 string, shown in the browser's time zone."""
    if not value:
        return "–"
    moment = (datetime.fromisoformat(value) if isinstance(value, str) else value).astimezone(UTC)
    shown = f"{timezone.localtime(moment):%Y-%m-%d %H:%M:%S %Z}"
    return format_html('<time datetime="{}">{}</time>', moment.isoformat(), shown)


@register.filter
def day(value: str) -> str:
    """The local date of an ISO 8601 time, with the whole time as its tooltip."""
    moment = timezone.localtime(datetime.fromisoformat(value))
    exact, shown = f"{moment:%Y-%m-%d %H:%M:%S %Z}", f"{moment:%Y-%m-%d}"
    return format_html('<time datetime="{}" title="{}">{}</time>', value, exact, shown)


@register.simple_tag
@lru_cache(maxsize=256)
def icon(name: str) -> str:
    """A decorative Lucide icon."""
    drawn: str = lucide(name, size=16, **{"class": "icon", "aria_hidden": "true"})
    return drawn


@register.filter
def control(field: forms.BoundField) -> str:
    """A field's widget with Bootstrap's classes."""
    widget = field.field.widget
    if isinstance(widget, forms.RadioSelect):
        style = "choices"
    elif isinstance(widget, forms.CheckboxInput):
        style = "form-check-input"
    else:
        style = "form-select" if isinstance(widget, forms.Select) else "form-control"
    classes = (style, widget.attrs.get("class"), "is-invalid" if field.errors else None)
    return field.as_widget(attrs={"class": " ".join(filter(None, classes))})


@register.inclusion_tag("dashboard/parts/fields.html")
def fields(form: forms.BaseForm) -> dict[str, Any]:
    """A form's errors and labelled fields. Put it in `.field-grid` for several columns."""
    return {"form": form}


@register.inclusion_tag("dashboard/parts/empty.html")
def empty_state(symbol: str, title: str, advice: str) -> dict[str, str]:
    return {"symbol": symbol, "title": title, "advice": advice}


@register.inclusion_tag("dashboard/parts/action.html")
def action(
    label: str, url: str = "", confirm: str = "", style: str = "outline-secondary", **values: Any
) -> dict[str, Any]:
    """A button that posts `values`, after asking the question in `confirm`."""
    return {"label": label, "url": url, "confirm": confirm, "style": style, "pairs": values.items()}


@register.filter
def heading(field: forms.BoundField) -> str:
    """What the form's `headings` puts above this field."""
    return str(getattr(field.form, "headings", {}).get(field.name, ""))
