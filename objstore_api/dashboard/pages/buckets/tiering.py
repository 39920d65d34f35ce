"""A bucket's archive rules for INTELLIGENT_TIERING, and what its levels hold."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from django import forms

from buckets.access_levels import ARCHIVE, DEEP_ARCHIVE
from buckets.configuration.intelligent_tiering import MAX_DAYS, MIN_DAYS
from objects.services.denials import probing
from objstore_api.dashboard.pages.buckets.editing import (
    RulesPage,
    SettingsForm,
    digest_of,
    scope_of,
)
from objstore_api.dashboard.pages.buckets.fields import TagsField, exact_text, flag, number
from objstore_api.dashboard.router import page
from objstore_api.rest.configuration import Json
from objstore_core.base.errors import AccessDenied


class ArchiveRuleForm(SettingsForm):
    part = "intelligent-tiering"

    id = forms.CharField(label="Name", max_length=64)
    enabled = flag("Enabled", initial=True)
    prefix: Any = exact_text("Prefix")
    tags = TagsField(required=False)
    archive_days = number("Archive after days unread", MIN_DAYS[ARCHIVE], max_value=MAX_DAYS)
    deep_archive_days = number(
        "Deep archive after days unread", MIN_DAYS[DEEP_ARCHIVE], max_value=MAX_DAYS
    )

    headings = {"prefix": "Which objects", "archive_days": "When they need a restore"}


@page("buckets/<str:bucket>/tiering/", "bucket_tiering")
class BucketTieringView(RulesPage):
    tab = "tiering"
    template = "tiering"
    editor_template = "tiering_rule"
    rule_form = ArchiveRuleForm
    columns = ("Name", "Applies to", "Archive", "Deep archive")
    advice = "Archive INTELLIGENT_TIERING objects that nobody reads. They then need a restore."

    def cells(self, rule: Json) -> Sequence[str]:
        days = (rule[name] for name in ("archive_days", "deep_archive_days"))
        return rule["id"], scope_of(rule), *(f"After {one} days" if one else "" for one in days)

    def context(self) -> Json:
        usage = self.api.get(f"{self.resource}/intelligent-tiering/usage")
        unmapped = [
            one["level"]
            for one in usage["levels"]
            if one["level"] in MIN_DAYS and not one["mapped"]
        ]
        return super().context() | {"access_usage": usage, "unmapped": unmapped}

    def review(self, rule: Json) -> Json:
        digest = digest_of(rule)
        if self.request.POST.get("previewed") != digest:
            # Someone who may not list the bucket saves without a preview.
            with suppress(AccessDenied), probing():
                path = f"{self.resource}/intelligent-tiering/preview"
                return {"preview": self.api.post(path, {"rules": [rule]}), "digest": digest}
        return {}
