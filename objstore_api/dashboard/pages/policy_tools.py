"""What the policy editor asks about its unsaved text: warnings, new statements and decisions.

A mistake in the text is an ordinary result here, so it gets the status 200.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import suppress
from typing import cast

from django import forms
from django.http import HttpRequest, HttpResponse, JsonResponse

from objects.access.operations import OPERATIONS
from objstore_api.dashboard import policy_builder
from objstore_api.dashboard.form_fields import BucketsField, SuggestingInput
from objstore_api.dashboard.policy_builder import BuilderForm, formatted, parse
from objstore_api.dashboard.router import page
from objstore_api.dashboard.views import EXPECTED_ERRORS, PageView, describe_error
from objstore_api.rest.configuration import Json
from objstore_core.base.errors import AccessDenied, InvalidArgument
from objstore_core.tenants.iam.limits import INLINE_POLICIES
from objstore_core.tenants.models import Role
from objstore_core.tenants.policy.vocabulary import ACTIONS

# The inline policy that the builder adds to.
_BUILT = "access"
_MAX_FINDINGS = 50


class ExplainForm(forms.Form):
    user = forms.CharField(required=False, help_text="Leave it empty for an anonymous request.")
    action = forms.CharField(
        initial="s3:GetObject",
        widget=SuggestingInput(
            sorted(ACTIONS & {one.needs[0].action for one in OPERATIONS.values()})
        ),
    )
    bucket = forms.CharField(required=False)
    key = forms.CharField(label="Object key", required=False, strip=False, max_length=1024)


def tools_context(view: PageView, bucket: str | None = None) -> Json:
    """The context of `parts/policy_tools.html`, for a bucket's policy or else an identity's."""
    builder, explain = BuilderForm(bucket=bucket), ExplainForm(auto_id="explain-%s")
    del explain.fields["bucket" if bucket else "user"]
    if bucket is None:
        cast(BucketsField, builder.fields["buckets"]).offer(view.bucket_names)
        explain.fields["bucket"].widget = SuggestingInput(view.bucket_names)
        return {"builder": builder, "explain": explain}
    names = []
    with suppress(AccessDenied):
        users = view.api.get("users", tenant=view.tenant.name, limit=200)["results"]
        names = [user["name"] for user in users]
    builder.fields["principal"].widget = SuggestingInput(names)
    explain.fields["user"].widget = SuggestingInput(names)
    return {"builder": builder, "explain": explain, "examples": policy_builder.examples(bucket)}


def findings(view: PageView, kind: str, text: str, bucket: str | None = None) -> Iterator[Json]:
    """Errors and warnings about an editor's text, each with its `line` if that is known."""
    try:
        parsed = parse(text)
    except InvalidArgument as error:
        yield {"is_error": True, "message": error.message, "line": error.details.get("Line")}
        return
    documents = parsed if kind == "inline" or not parsed else {"": parsed}
    # Each statement has one Effect, which stands for its place in the text.
    lines = [
        number
        for number, line in enumerate(text.split("\n"), 1)
        for _ in re.findall(r'"Effect"\s*:', line)
    ]
    for name, document in list(documents.items())[:INLINE_POLICIES]:
        for position, is_error, message in _check(view, kind, document, bucket):
            line = lines[position] if position in range(len(lines)) else None
            yield {
                "is_error": is_error,
                "message": f"{name}: {message}" if name else message,
                "line": line,
            }
        del lines[: len(policy_builder.statements_of(document))]


def _check(
    view: PageView, kind: str, document: object, bucket: str | None
) -> list[tuple[int, bool, str]]:
    """The statement's position or -1, whether it is an error, and the message."""
    body = {"kind": "identity" if kind == "inline" else kind, "document": document}
    try:
        found = view.api.post("policy-check", body | ({"bucket": bucket} if bucket else {}))
    except EXPECTED_ERRORS as error:
        message = describe_error(error)[1]
        place = re.match(r"Invalid policy: statement (\d+)", message)
        return [(int(place[1]) - 1 if place else -1, True, message)]
    return [
        (one["position"], False, f"Statement {one['position'] + 1}: {one['message']}")
        for one in found["warnings"][:_MAX_FINDINGS]
    ]


def render_decision(view: PageView, bucket: str | None = None) -> HttpResponse:
    """Explain the posted request, with the editors' texts in place of the saved policies."""
    posted = view.request.POST
    body: Json = {name: posted[name] for name in ExplainForm.base_fields if posted.get(name)}
    body["tenant"] = posted.get("in_tenant") or view.tenant.name
    try:
        if bucket is not None:
            body |= {"bucket": bucket, "anonymous": "user" not in body}
        else:
            body["new_user"] = "user" not in body
        fields = {
            "text": "bucket_policy",
            "policy": "user_policy",
            "inline_policies": "inline_policies",
        }
        body |= {name: parse(posted[field]) for field, name in fields.items() if field in posted}
        if "document" in posted:
            body["inline_policies"] = {"draft": parse(posted["document"])}
        decision = view.api.post("explain", body)
        context = {"decision": decision, "statement": formatted(decision["statement"])}
    except EXPECTED_ERRORS as error:
        context = {"error": describe_error(error)[1]}
    return view.render("dashboard/parts/decision.html", context)


@page("policy/check/", "policy_check")
class CheckView(PageView):
    role = Role.TENANT_USER

    def post(self, request: HttpRequest) -> HttpResponse:
        kind, text, bucket = (request.POST.get(name, "") for name in ("kind", "text", "bucket"))
        return JsonResponse({"findings": list(findings(self, kind, text, bucket))})


@page("policy/explain/", "policy_explain")
class ExplainIdentityView(PageView):
    role = Role.TENANT_ADMIN

    def post(self, request: HttpRequest) -> HttpResponse:
        return render_decision(self)


@page("policy/build/", "policy_build")
class BuildView(PageView):
    role = Role.TENANT_USER

    def post(self, request: HttpRequest) -> HttpResponse:
        try:
            document, added = parse(request.POST.get("text", "")), self._statements()
            if request.POST.get("kind") == "inline":
                document[_BUILT] = policy_builder.extended(document.get(_BUILT, {}), added)
            else:
                document = policy_builder.extended(document, added)
        except EXPECTED_ERRORS as error:
            return JsonResponse({"error": describe_error(error)[1]})
        return JsonResponse({"text": formatted(document)})

    def _statements(self) -> list[Json]:
        posted = self.request.POST
        bucket = posted.get("bucket", "")
        if example := policy_builder.examples(bucket).get(posted.get("example", "")):
            return [example]
        form = BuilderForm(posted, bucket=bucket)
        if not form.is_valid():
            name, errors = next(iter(form.errors.items()))
            raise InvalidArgument(f"{form[name].label}: {errors[0]}")
        if not bucket:
            return form.statements()
        who = form.cleaned_data["principal"]
        if who != "*" and not who.startswith("arn:"):
            who = self.identity.find_user(posted.get("in_tenant"), who).arn
        principal = who if who == "*" else {"AWS": who}
        return [
            {"Effect": one["Effect"], "Principal": principal} | one for one in form.statements()
        ]
