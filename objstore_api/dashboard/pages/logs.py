"""The audit log with its CSV export, and recent failed requests."""

from __future__ import annotations

import csv
import json
from collections.abc import Iterator
from datetime import datetime, time
from io import StringIO
from typing import Any

from django import forms
from django.db.models import OuterRef, Q, QuerySet, Subquery
from django.http import HttpRequest, HttpResponse, StreamingHttpResponse
from django.utils import timezone

from objstore_api.dashboard.pages.access import PAGE_SIZE, AccessView
from objstore_api.dashboard.router import page
from objstore_core.base.errors import InvalidArgument
from objstore_core.tenants.models import Role, Tenant
from objstore_features.activity.models import FailedRequest

EXPORT_BATCH = 1000


class AuditFilter(forms.Form):
    tenant = forms.CharField(required=False)
    actor = forms.CharField(required=False)
    action = forms.CharField(required=False, widget=forms.TextInput({"placeholder": "key.create"}))
    subject = forms.CharField(required=False)
    since = forms.DateField(label="From", required=False, widget=forms.DateInput({"type": "date"}))
    until = forms.DateField(label="To", required=False, widget=forms.DateInput({"type": "date"}))

    def apply(self, rows: QuerySet[Any]) -> QuerySet[Any]:
        given, zone = self.cleaned_data, timezone.get_current_timezone()
        if given.get("tenant"):
            rows = rows.filter(
                tenant_id__in=Tenant.objects.filter(name=given["tenant"]).values("id")
            )
        lookups = {
            **{f"{name}__icontains": given[name] for name in ("actor", "action", "subject")},
            "at__gte": given["since"] and datetime.combine(given["since"], time.min, zone),
            "at__lte": given["until"] and datetime.combine(given["until"], time.max, zone),
        }
        return rows.filter(**{lookup: value for lookup, value in lookups.items() if value})


@page("access/audit/", "audit")
class AuditView(AccessView):
    role = Role.TENANT_ADMIN

    def get(self, request: HttpRequest) -> HttpResponse | StreamingHttpResponse:
        form = AuditFilter(request.GET)
        if not self.identity.is_operator:
            del form.fields["tenant"]
        if not form.is_valid():
            return self.show("audit", "Audit log", form=form)
        rows = form.apply(self.identity.audit_entries())
        if request.GET.get("format") == "csv":
            headers = {"Content-Disposition": 'attachment; filename="audit.csv"'}
            return StreamingHttpResponse(
                _export(rows), content_type="text/csv; charset=utf-8", headers=headers
            )
        results, cursor = _page(rows, self.cursor, PAGE_SIZE)
        return self.show("audit", "Audit log", form=form, results=results, next_cursor=cursor)


@page("access/failures/", "failures")
class FailuresView(AccessView):
    role = Role.TENANT_ADMIN

    def get(self, request: HttpRequest) -> HttpResponse:
        rows = FailedRequest.objects.all()
        if not self.identity.is_operator:
            rows = rows.filter(tenant_id=self.tenant.id)
        if term := request.GET.get("q", "").strip():
            rows = rows.filter(
                Q(resource__icontains=term)
                | Q(code__icontains=term)
                | Q(principal=term)
                | Q(request_id=term)
                | Q(explanation__contains=f'"name": {json.dumps(term)}')
                | Q(status__startswith=term)
            )
        results, cursor = _page(rows, self.cursor, PAGE_SIZE)
        for row in results:
            row.recorded = json.loads(row.explanation)
        return self.show("failures", "Failed requests", results=results, next_cursor=cursor)


def _page(rows: QuerySet[Any], cursor: str, size: int) -> tuple[list[Any], str | None]:
    """Newest first, with the names of their tenants."""
    if cursor:
        if not cursor.isdecimal() or len(cursor) > 18:
            raise InvalidArgument("The cursor is invalid.")
        rows = rows.filter(pk__lt=int(cursor))
    name = Subquery(Tenant.objects.filter(pk=OuterRef("tenant_id")).values("name"))
    found = list(rows.annotate(tenant_name=name).order_by("-pk")[: size + 1])
    return found[:size], str(found[-2].pk) if len(found) > size else None


def _export(rows: QuerySet[Any]) -> Iterator[str]:
    # Excel needs the byte order mark to read UTF-8.
    yield "\ufefftime,tenant,actor,action,subject,detail\r\n"
    cursor: str | None = ""
    while cursor is not None:
        entries, cursor = _page(rows, cursor, EXPORT_BATCH)
        text = StringIO()
        writer = csv.writer(text, quoting=csv.QUOTE_ALL)
        for entry in entries:
            cells = (entry.tenant_name or "", entry.actor, entry.action, entry.subject)
            detail = json.dumps(entry.detail, ensure_ascii=False)
            writer.writerow([entry.at.isoformat(), *map(_as_text, cells), detail])
        yield text.getvalue()


def _as_text(cell: str) -> str:
    """Keep a spreadsheet from reading the cell as a formula, a number or a date."""
    return cell if not cell or cell[0].isalpha() else f"'{cell}"
