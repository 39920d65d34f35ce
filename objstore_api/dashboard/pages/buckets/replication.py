"""A bucket's replication rules, with the lag and failures of each destination."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from django import forms
from django.contrib import messages
from django.db.models import Q
from django.http import HttpRequest, HttpResponse

from buckets import control
from buckets.configuration.replication import parse_destination
from objstore_api.dashboard.form_fields import SuggestingInput
from objstore_api.dashboard.pages.buckets.base import BucketPage
from objstore_api.dashboard.pages.buckets.editing import RulesPage, SettingsForm, scope_of
from objstore_api.dashboard.pages.buckets.fields import (
    TagsField,
    choices,
    exact_text,
    flag,
    number,
)
from objstore_api.dashboard.router import page
from objstore_api.rest.configuration import Json
from objstore_core.base.errors import InvalidArgument, InvalidRequest
from objstore_features.replication.configuration.rules import NEEDS_VERSIONING
from objstore_features.replication.models import Remote
from objstore_features.replication.peers.remotes import enable_versioning

# The fields of a rule that the form does not show, and keeps.
_KEPT = ("account", "metrics", "metrics_minutes", "replication_time", "replication_time_minutes")


class ReplicationForm(SettingsForm):
    part = "replication"

    id = exact_text("Name")
    remote = forms.ChoiceField()
    bucket = forms.CharField(label="Destination bucket")
    existing_objects = flag("Also send existing objects", initial=True)
    versioning = flag("Turn on versioning in both buckets", help_text="Replication needs it.")
    prefix: Any = exact_text("Prefix")
    priority = number("Priority", 0, help_text="The highest matching rule applies.")
    storage_class = forms.CharField(label="Storage class of replicas", required=False)
    kms_key_id = forms.CharField(
        label="KMS key of replicas", required=False, help_text="For objects encrypted with SSE-KMS."
    )
    tags = TagsField(label="Only objects with these tags", required=False)
    delete_markers = flag("Replicate deletes")
    version_deletes = flag("Replicate permanent deletes of versions")
    ignore_replicas = flag("Do not replicate changes of replicas' tags, ACLs and locks")
    owner_override = flag("Do not replicate ACLs")
    enabled = flag("Enabled", initial=True)

    def prepare(self, view: BucketPage) -> None:
        remotes = Remote.objects.filter(Q(tenant=None) | Q(tenant=view.tenant))
        self.fields["remote"] = forms.ChoiceField(
            required=False,
            choices=choices(sorted(remotes.values_list("name", flat=True)), "This deployment"),
            help_text="Remotes are added under Integrations.",
        )
        # A remote has buckets and classes of its own, so these lists only suggest.
        self.fields["bucket"].widget = SuggestingInput(view.bucket_names)
        classes = control.get(view.bucket).storage_classes
        self.fields["storage_class"].widget = SuggestingInput(list(classes))
        self.initial["ignore_replicas"] = self.initial.get("replica_modifications") is False
        if destination := self.initial.get("destination"):
            self.initial["remote"], self.initial["bucket"] = parse_destination(destination)
        self.initial["versioning"] = not destination

    def mend(self, view: BucketPage, refusal: InvalidRequest) -> None:
        if not (self.cleaned_data["versioning"] and refusal.message.startswith(NEEDS_VERSIONING)):
            raise refusal
        names = [view.bucket]
        if not self.cleaned_data["remote"]:
            names.insert(0, self.cleaned_data["bucket"])
        paths = {name: f"buckets/{name}/versioning" for name in names}
        current = {name: view.api.get(path) for name, path in paths.items()}
        if not (current[view.bucket]["enabled"] or view.may("s3:PutBucketVersioning")):
            raise refusal
        for name, found in current.items():
            if not found["enabled"]:
                limits = {key: found[key] for key in ("max_versions", "retention_days")}
                view.api.put(paths[name], {"enabled": True, **limits})
                messages.success(view.request, f"Turned on versioning in {name}.")

    def after_save(self, view: BucketPage) -> None:
        remote, bucket = self.cleaned_data["remote"], self.cleaned_data["bucket"]
        if remote and self.cleaned_data["versioning"]:
            try:
                enable_versioning(
                    remote, bucket, may_change=view.identity.is_operator, actor=view.identity.actor
                )
            except InvalidRequest as error:
                messages.warning(view.request, error.message)

    def document(self) -> Json:
        rule = super().document()
        del rule["versioning"]
        service = f"objstore:s3:{rule.pop('remote')}" if "remote" in rule else "aws:s3:"
        rule["destination"] = f"arn:{service}::{rule.pop('bucket')}"
        if rule.pop("ignore_replicas"):
            rule["replica_modifications"] = False
        elif self.initial.get("replica_modifications"):
            rule["replica_modifications"] = True
        if rule["destination"] == self.initial.get("destination"):
            rule |= {name: self.initial.get(name) for name in _KEPT}
        return rule


class RoleForm(SettingsForm):
    part = "replication"
    title = "Role"

    role = forms.CharField(
        label="Role ARN",
        required=False,
        help_text="The rules run as this role. Without one, they run as whoever saves them.",
    )

    def document(self) -> Json:
        if not self.initial.get("rules"):
            raise InvalidArgument("Add a rule first.")
        return {"rules": self.initial["rules"], "role": self.cleaned_data["role"]}


@page("buckets/<str:bucket>/replication/", "bucket_replication")
class ReplicationView(RulesPage):
    tab = template = "replication"
    rule_form = ReplicationForm
    cards = (RoleForm,)
    columns = ("Name", "Applies to", "Destination")
    advice = "Copy new versions to another bucket, region or S3 server. This needs versioning."

    def cells(self, rule: Json) -> Sequence[str]:
        remote, bucket = parse_destination(rule["destination"])
        return rule["id"], scope_of(rule), f"{bucket} at {remote}" if remote else bucket

    def to_document(self, rules: list[Json]) -> Json:
        stored, _ = self.load(self.rule_form.part)
        return {"rules": rules, "role": stored.get("role", "")} if rules else {}

    def context(self) -> Json:
        return super().context() | {
            "links": self.if_allowed("replication/status"),
            "failures": self.if_allowed("replication/failures", cursor=self.cursor, limit=20),
        }


@page("buckets/<str:bucket>/replication/compare/", "bucket_compare")
class CompareView(BucketPage):
    def post(self, request: HttpRequest, bucket: str) -> HttpResponse:
        self.api.post(f"{self.resource}/replication/verify", {"repair": "repair" in request.POST})
        return self.done("The comparison is queued.", self.url("replication"))
