"""The forms of the guided import."""

from __future__ import annotations

import base64
from typing import Any

from django import forms

from objstore_api.dashboard.form_fields import require_typed
from objstore_api.dashboard.pages.integrations.forms import tenant_choices
from objstore_api.dashboard.pages.integrations.remotes import RemoteForm
from objstore_api.rest.configuration import Json

# In Base64, this leaves room for the rest of a REST request.
MAX_FILE_BYTES = int(1.8 * 2**20)
# Django refuses a form with more than 1,000 values.
MAX_LISTED_BUCKETS = 900


class IdentitiesFileField(forms.FileField):
    """MinIO's IAM export. The cleaned value is its content in Base64."""

    def __init__(self, *, required: bool, help_text: str) -> None:
        super().__init__(
            label="Export file", required=required, help_text=f"{help_text} At most 1.8 MiB."
        )

    def clean(self, data: Any, initial: Any = None) -> str:
        if not (file := super().clean(data, initial)):
            return ""
        if file.size > MAX_FILE_BYTES:
            raise forms.ValidationError(
                "It is larger than 1.8 MiB. Use objstore import --identities-file instead."
            )
        return base64.b64encode(file.read()).decode()


class SourceForm(RemoteForm):
    name = forms.CharField(
        max_length=64, initial="minio", help_text="The source is saved as a remote of this name."
    )
    tenant = forms.ChoiceField(
        choices=tenant_choices,
        help_text="Until you remove the remote, this tenant can replicate to it with this key.",
    )

    def adapt(self) -> None:
        self.drop("bandwidth")  # it limits replication only


class ScopeForm(forms.Form):
    """What to import."""

    scope = forms.ChoiceField(
        label="Buckets",
        choices=[("all", "All buckets"), ("some", "Only those chosen below")],
        initial="all",
        widget=forms.RadioSelect,
    )
    buckets = forms.MultipleChoiceField(
        label="At the source", required=False, widget=forms.CheckboxSelectMultiple
    )
    typed = forms.CharField(
        label="Buckets that are not listed",
        required=False,
        help_text="Separated by spaces or commas.",
    )
    tenant = forms.ChoiceField(label="Import into the tenant", choices=tenant_choices)
    identities = forms.ChoiceField(
        label="Users, groups, policies and service accounts",
        choices=[
            ("none", "Leave them out"),
            ("api", "Read them from MinIO"),
            ("file", "Upload an export"),
        ],
        initial="none",
        widget=forms.RadioSelect,
        help_text="Their policies apply to all of the tenant's buckets. Reading them needs"
        " admin:ExportIAM, and MinIO sends their secrets unencrypted unless it uses HTTPS.",
    )
    identities_file = IdentitiesFileField(
        required=False, help_text="From mc admin cluster iam export."
    )

    def __init__(self, *args: Any, listed: list[str], **options: Any) -> None:
        super().__init__(*args, **options)
        field: Any = self.fields["buckets"]
        field.choices = [(name, name) for name in listed[:MAX_LISTED_BUCKETS]]
        if not listed:
            del self.fields["buckets"]
        elif len(listed) <= MAX_LISTED_BUCKETS and not self.is_bound:
            del self.fields["typed"]

    def clean(self) -> None:
        if self.errors:
            return
        given = self.cleaned_data
        if given["scope"] == "some" and not self._buckets():
            self.add_error("scope", "Choose at least one bucket.")
        elif given["scope"] == "all" and self._buckets():
            self.add_error(
                "scope", "Select “Only those chosen below”, or clear the chosen buckets."
            )
        if given["identities"] == "file" and not given["identities_file"]:
            self.add_error("identities_file", "Choose the file.")
        elif given["identities"] != "file" and given["identities_file"]:
            self.add_error("identities_file", "Select “Upload an export” to use this file.")

    def body(self) -> Json:
        """The request for a dry run, without the remote."""
        given = self.cleaned_data
        return _file(self) | {
            "dry_run": True,
            "buckets": self._buckets(),
            "tenant": given["tenant"],
            "identities": given["identities"] == "api",
        }

    def _buckets(self) -> list[str]:
        typed = self.cleaned_data["typed"].replace(",", " ").split()
        return [*self.cleaned_data.get("buckets", ()), *typed]


class NextRunForm(forms.Form):
    """Continues with the remote, buckets, tenant and identities of an earlier run."""

    identities_file = IdentitiesFileField(
        required=True, help_text="The earlier file was not kept. Upload a fresh export."
    )

    def __init__(self, *args: Any, run: Json) -> None:
        super().__init__(*args)
        self.run = run
        if run["identities_source"] != "file":
            del self.fields["identities_file"]

    def body(self) -> Json:
        """The request that starts the run."""
        return _file(self) | {
            "remote": self.run["remote"],
            "tenant": self.run["tenant"],
            "buckets": [] if self.run["all_buckets"] else self.run["buckets"],
            "identities": self.run["identities_source"] == "api",
        }


class StartForm(NextRunForm):
    mode = forms.ChoiceField(
        choices=[("follow", "Copy, then follow until the cut-over"), ("copy", "Copy once")],
        widget=forms.RadioSelect,
        help_text="Following lets applications go on using the source. It also deletes imported"
        " objects here once the source no longer has them, including those of earlier imports.",
    )

    def body(self) -> Json:
        return super().body() | {"follow": self.cleaned_data["mode"] == "follow"}


class CutOverForm(NextRunForm):
    endpoint = forms.CharField(
        label="The source's new address",
        required=False,
        help_text="Leave it empty if it has not moved.",
    )
    is_stopped = forms.BooleanField(
        label="Applications no longer write to the source",
        help_text="Anything that they write there after this step is not copied.",
    )

    def body(self) -> Json:
        return super().body() | {"finish": True}


class RepeatForm(CutOverForm):
    """After a cut-over, the source may have been emptied, and this store has the only copy."""

    confirmation = forms.CharField(label="Type the remote's name to confirm", required=False)

    def clean(self) -> None:
        require_typed(self, "confirmation", self.run["remote"])


def _file(form: forms.Form) -> Json:
    content = form.cleaned_data.get("identities_file")
    return {"identities_file": content} if content else {}
