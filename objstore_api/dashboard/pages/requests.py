"""The live view of requests, and the explanation of one that failed.

These pages are outside /ui/access/, whose forms a namespace sends to the directory's cell.
"""

from __future__ import annotations

import json
from datetime import UTC, datetime
from operator import itemgetter

from django import forms
from django.http import HttpRequest, HttpResponse

from objstore_api.dashboard import denials
from objstore_api.dashboard.pages.access import AccessView
from objstore_api.dashboard.router import page
from objstore_api.dashboard.views import errors_into
from objstore_core.base.errors import NoSuchEntity
from objstore_core.base.signing import comparison
from objstore_core.tenants.models import Role
from objstore_features.activity import watches
from objstore_features.activity.models import FailedRequest
from objstore_features.namespace import membership

_ADVICE = {
    "AccountProblem": "The user or its tenant is suspended.",
    "AuthorizationHeaderMalformed": "Check the region that the client is configured with.",
    "ExpiredToken": "The client must fetch new temporary credentials.",
    "InvalidAccessKeyId": "Check that the client's key exists, is enabled and has not expired.",
    "NoSuchBucket": "Check the name, and that the client uses path-style addressing.",
    "NoSuchKey": "Keys are case-sensitive, and a leading slash is part of the key.",
    "QuotaExceeded": "Delete objects or old versions, or raise the bucket's or tenant's quota.",
    "RequestTimeTooSkewed": "Synchronize the clocks of the client and the server.",
    "SignatureDoesNotMatch": "Either the secret is wrong, or the request changed after signing.",
    "SlowDown": "A rate limit or the store's load refused it. The client should retry later.",
}
_ROLE_ADVICE = (
    "The role must exist, and its trust policy must allow the caller. Unless that names a caller of"
    " the same tenant directly, the caller's policies must allow sts:AssumeRole too. A Deny in"
    " either wins."
)
_SERVER_ADVICE = "An operator can find the cause by searching the logs for the request id."


class ComparisonForm(forms.Form):
    pasted = forms.CharField(
        label="The client's canonical request",
        help_text="Paste it, or the debug log around it. It is compared and not stored.",
        widget=forms.Textarea({"rows": 8, "class": "font-monospace", "spellcheck": "false"}),
    )


@page("requests/", "live_requests")
class LiveRequestsView(AccessView):
    role = Role.TENANT_ADMIN

    def get(self, request: HttpRequest) -> HttpResponse:
        tenant_id = None if self.identity.is_operator else self.tenant.id
        watch = watches.watch(tenant_id, request.GET.get("q", ""))
        rows = [row | {"at": datetime.fromtimestamp(row["at"], UTC)} for row in watch.requests]
        rows.sort(key=itemgetter("at"), reverse=True)
        has_cells = membership.current is not None
        return self.show(
            "live", "Live requests", results=rows, seen=watch.seen, has_cells=has_cells
        )


@page("requests/failed/<int:failure_id>/", "failure")
class FailureView(AccessView):
    role = Role.TENANT_ADMIN

    def get(self, request: HttpRequest, failure_id: int) -> HttpResponse:
        rows = FailedRequest.objects.filter(pk=failure_id)
        if not self.identity.is_operator:
            rows = rows.filter(tenant_id=self.tenant.id)
        if (failure := rows.first()) is None:
            raise NoSuchEntity("This request is not in the history, which keeps only recent ones.")
        recorded, differences = json.loads(failure.explanation), None
        form = ComparisonForm(request.POST if request.method == "POST" else None)
        if "canonical_request" in recorded and form.is_valid():
            with errors_into(form):
                differences = comparison.compare(recorded["canonical_request"], **form.cleaned_data)
        return self.show(
            "failure",
            "Failed requests",
            failure=failure,
            recorded=recorded,
            denial=denials.present(self.api, recorded) if "action" in recorded else None,
            advice=_advice(failure),
            form=form,
            differences=differences,
        )

    post = get


def _advice(failure: FailedRequest) -> str:
    if (failure.operation, failure.code) == ("AssumeRole", "AccessDenied"):
        return _ROLE_ADVICE
    return _ADVICE.get(failure.code, _SERVER_ADVICE if failure.status >= 500 else "")
