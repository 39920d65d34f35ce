"""The editor of a bucket's policy, with examples, and the explanation of a decision."""

from __future__ import annotations

import json
from typing import Any

from django import forms
from django.http import HttpRequest, HttpResponse

from core.errors import (
    InvalidArgument,
)
from dashboard.pages.buckets.base import BucketPage
from dashboard.pages.buckets.editing import SettingsForm, SettingsPage
from dashboard.pages.buckets.fields import (
    exact_text,
)
from dashboard.router import page
from rest.configuration import Json


class PolicyForm(SettingsForm):
    part, title = "policy", "Bucket policy"

    text = forms.CharField(
        label="Policy document",
        required=False,
        max_length=200_000,
        help_text="Save an empty document to remove the policy.",
        widget=forms.Textarea({"rows": 18, "class": "font-monospace", "spellcheck": "false"}),
    )

    def prepare(self, view: BucketPage) -> None:
        policy = {name: value for name, value in self.initial.items() if name != "etag"}
        if example := examples(view.bucket).get(view.request.GET.get("example", "")):
            stored = policy.get("Statement", [])
            statements = [*(stored if isinstance(stored, list) else [stored]), example]
            policy = (policy or {"Version": "2012-10-17"}) | {"Statement": statements}
        self.initial["text"] = json.dumps(policy, indent=2, ensure_ascii=False) if policy else ""

    def document(self) -> Json:
        try:
            policy = json.loads(
                self.cleaned_data["text"].lstrip("\ufeff") or "{}", object_pairs_hook=_unique
            )
        except RecursionError:
            raise InvalidArgument("The policy is nested too deeply.") from None
        except ValueError as error:
            raise InvalidArgument(f"The policy is not valid JSON. {error}.") from None
        if not isinstance(policy, dict):
            raise InvalidArgument("A policy is a JSON object with a Statement.")
        return policy


def _unique(pairs: list[tuple[str, Any]]) -> Json:
    if len(members := dict(pairs)) < len(pairs):
        raise ValueError("An object has the same name twice")
    return members


class ExplainForm(forms.Form):
    user = forms.CharField(required=False, help_text="Leave it empty for an anonymous request.")
    action = forms.CharField(initial="s3:GetObject")
    key = exact_text("Object key")


def examples(bucket: str) -> dict[str, Json]:
    objects = f"arn:aws:s3:::{bucket}/"
    read = {
        "Effect": "Allow",
        "Principal": "*",
        "Action": "s3:GetObject",
        "Resource": f"{objects}*",
    }
    deny = read | {"Effect": "Deny"}
    return {
        "Public downloads": read,
        "One public folder": read | {"Resource": f"{objects}public/*"},
        "Downloads from one network": {
            **read,
            "Condition": {"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}},
        },
        "Require TLS": {
            **deny,
            "Action": "s3:*",
            "Resource": [f"arn:aws:s3:::{bucket}", f"{objects}*"],
            "Condition": {"Bool": {"aws:SecureTransport": "false"}},
        },
        "Protect old versions": deny | {"Action": "s3:DeleteObjectVersion"},
    }


@page("buckets/<str:bucket>/policy/", "bucket_policy")
class PolicyView(SettingsPage):
    tab = template = "policy"
    cards = (PolicyForm,)

    def context(self) -> Json:
        return {"examples": examples(self.bucket), "explain": ExplainForm()}


@page("buckets/<str:bucket>/policy/explain/", "bucket_explain")
class ExplainView(BucketPage):
    def post(self, request: HttpRequest, bucket: str) -> HttpResponse:
        given = {
            name: value for name in ExplainForm.base_fields if (value := request.POST.get(name))
        }
        decision = self.api.post(
            "explain", {**given, "bucket": bucket, "anonymous": "user" not in given}
        )
        statement = json.dumps(decision["statement"], indent=2, ensure_ascii=False)
        return self.render(
            "dashboard/buckets/decision.html", {"decision": decision, "statement": statement}
        )
