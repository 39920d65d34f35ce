"""The editor of a bucket's policy, with examples, and the explanation of a decision."""

from __future__ import annotations

from django import forms
from django.http import HttpRequest, HttpResponse

from objstore_api.dashboard import policy_builder
from objstore_api.dashboard.pages.buckets.base import BucketPage
from objstore_api.dashboard.pages.buckets.editing import SettingsForm, SettingsPage
from objstore_api.dashboard.pages.policy_tools import render_decision, tools_context
from objstore_api.dashboard.router import page
from objstore_api.rest.configuration import Json
from objstore_core.tenants.models import Role


class PolicyForm(SettingsForm):
    part, title = "policy", "Bucket policy"

    text = forms.CharField(
        label="Policy document",
        required=False,
        max_length=policy_builder.MAX_TEXT_LENGTH,
        help_text="Save an empty document to remove the policy.",
        widget=policy_builder.editor("bucket", rows=24),
    )

    def prepare(self, view: BucketPage) -> None:
        policy = {name: value for name, value in self.initial.items() if name != "etag"}
        if example := policy_builder.examples(view.bucket).get(view.request.GET.get("example", "")):
            policy = policy_builder.extended(policy, [example])
        self.initial["text"] = policy_builder.formatted(policy) if policy else ""
        self.fields["text"].widget.attrs["data-bucket"] = view.bucket

    def document(self) -> Json:
        return policy_builder.parse(self.cleaned_data["text"])


@page("buckets/<str:bucket>/policy/", "bucket_policy")
class PolicyView(SettingsPage):
    tab = template = "policy"
    cards = (PolicyForm,)

    def context(self) -> Json:
        return tools_context(self, self.bucket)


@page("buckets/<str:bucket>/policy/explain/", "bucket_explain")
class ExplainView(BucketPage):
    role = Role.TENANT_ADMIN

    def post(self, request: HttpRequest, bucket: str) -> HttpResponse:
        return render_decision(self, bucket)
