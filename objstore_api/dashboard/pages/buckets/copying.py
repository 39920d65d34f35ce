"""Copying, moving and renaming. Nothing is replaced unless the user has seen it and agreed."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import asdict
from datetime import timedelta

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponse

from objects.services.denials import probing
from objects.values.swift_headers import ETAG_SUFFIX
from objstore_api.dashboard.pages.buckets.base import folder_of
from objstore_api.dashboard.pages.buckets.conflicts import Conflicts, Transfer, find_conflicts
from objstore_api.dashboard.pages.buckets.fields import choices, exact_text, folder_path
from objstore_api.dashboard.pages.buckets.selection import SelectionPage, fingerprint
from objstore_api.dashboard.router import page
from objstore_api.dashboard.views import errors_into
from objstore_api.rest.configuration import Json
from objstore_core.base import clock
from objstore_core.base.errors import AccessDenied, InvalidArgument
from objstore_core.base.names import check_bucket_name, check_key
from objstore_core.base.wording import counted

SHOWN_CONFLICTS = 20


class DestinationForm(forms.Form):
    bucket = forms.CharField(label="Destination bucket", max_length=63, required=False)
    other_bucket = forms.CharField(label="Other bucket", max_length=63, required=False)
    path = exact_text("Destination folder", help_text="Leave it empty for the top of the bucket.")
    name = forms.CharField(strip=False, max_length=1024)

    def clean_name(self) -> str:
        name = str(self.cleaned_data["name"])
        if not name.strip("/ "):
            raise forms.ValidationError("Enter a name.")
        return name.removesuffix("/")


@page("buckets/<str:bucket>/copy/", "bucket_copy")
class CopyView(SelectionPage):
    def post(self, request: HttpRequest, bucket: str) -> HttpResponse:
        """Ask for the destination, then copy or move. A single object or folder can be renamed."""
        if not (sources := self.selected("folder") + self.selected("key")):
            raise InvalidArgument("Select at least one object.")
        # A search result may lie in a subfolder.
        folder = folder_of(sources[0]) if len(sources) == 1 else self.prefix
        name = sources[0].removeprefix(folder).removesuffix("/")
        is_rename = len(sources) == 1 and "rename" in request.GET
        if not is_rename and (len(sources) > 1 or not name.isprintable()):
            name = ""
        # The buttons that answer a conflict send `move:replace`, `copy:skip` and so on.
        operation, _, answer = request.POST.get("operation", "").partition(":")
        form = DestinationForm(
            request.POST if operation in ("copy", "move") else None,
            initial={"bucket": bucket, "path": folder, "name": name},
        )
        if is_rename:
            form.fields = {"name": form.fields["name"]}
            form.fields["name"].widget.attrs["autofocus"] = True
        else:
            form.fields["bucket"].widget = forms.Select(choices=self._buckets())
            if not name:
                del form.fields["name"]
        context = {"form": form, "sources": sources, "is_rename": is_rename}
        if form.is_valid():
            with errors_into(form):
                transfer = self._transfer(form, folder, name)
                outcome = self._run_or_ask(operation, transfer, answer)
                if isinstance(outcome, HttpResponse):
                    return outcome
                context |= outcome
        may_move = any(self.may("s3:DeleteObject", one) for one in sources)
        return self.show("copy", may_move=may_move, **context)

    def _buckets(self) -> list[tuple[str, str]]:
        return [*choices(sorted({self.bucket, *self.bucket_names})), ("", "Another bucket…")]

    def _transfer(self, form: DestinationForm, folder: str, name: str) -> Transfer:
        given = form.cleaned_data
        bucket = given.get("bucket", self.bucket) or given["other_bucket"]
        check_bucket_name(bucket)
        new = folder_path(given["path"]) if "path" in form.changed_data else folder
        new += given.get("name", "")
        if (bucket, new) == (self.bucket, folder + name):
            raise InvalidArgument(
                "Choose another bucket, folder or name."
                if "path" in given
                else "Choose another name."
            )
        return Transfer(self.bucket, folder + name, bucket, new)

    def _run_or_ask(self, operation: str, transfer: Transfer, answer: str) -> HttpResponse | Json:
        """The response after the work, or the context of the question that must come first."""
        keys, folders = self.expand()
        dest_keys = [check_key(transfer.destination(key)) for key in keys]
        if transfer.dest_bucket == self.bucket:
            _check_overlap(folders, dest_keys, [transfer.destination(one) for one in folders])
            if overlap := set(keys).intersection(dest_keys):
                raise InvalidArgument(
                    f"This would replace {min(overlap)}, which is itself selected."
                    " Choose another destination."
                )
        # Modification times have whole seconds, so any write of this second counts as a later one.
        unchanged = {"dest_unmodified_since": clock.now() - timedelta(seconds=1)}
        conflicts = find_conflicts(
            self.api, transfer, self.selected("key"), self.selected("folder")
        )
        replaces = False
        if conflicts:
            question = self._question(operation, transfer, conflicts)
            if (
                answer not in ("replace", "skip")
                or self.request.POST.get("seen") != question["seen"]
            ):
                return question | {"has_changed": bool(answer)}
            replaces = answer == "replace"
        # The commit checks these guards, so what is written after the comparison is not replaced.
        vacant: Json = {"overwrite": False}
        guards: dict[str, Json] = {
            # A Swift manifest is listed with another ETag than the one that is stored.
            row["key"]: unchanged
            if row["etag"].endswith(ETAG_SUFFIX)
            else {"dest_etag": row["etag"]}
            for row in conflicts.objects
        }
        unlisted = unchanged if replaces and not conflicts.is_complete else vacant
        to = {"dest_bucket": transfer.dest_bucket}
        items = [
            {"key": key, "dest_key": dest_key, **to, **guards.get(dest_key, unlisted)}
            for key, dest_key in zip(keys, dest_keys, strict=True)
            if replaces or dest_key not in guards
        ]
        self.run_batch(operation, items)
        if skipped := len(keys) - len(items):
            messages.info(
                self.request, f"Skipped {counted(skipped, 'object')} whose name is taken."
            )
        guard = unchanged if replaces else vacant
        return self.finish(
            [
                self.start_job(operation, one, dest_prefix=transfer.destination(one), **to, **guard)
                for one in folders
            ]
        )

    def _question(self, operation: str, transfer: Transfer, conflicts: Conflicts) -> Json:
        is_versioned = None
        with suppress(AccessDenied), probing():
            is_versioned = self.api.get(f"buckets/{transfer.dest_bucket}/versioning")["enabled"]
        return {
            "operation": operation,
            "conflicts": conflicts,
            "shown": conflicts.objects[:SHOWN_CONFLICTS],
            "size": sum(row["size"] for row in conflicts.objects),
            "dest_bucket": transfer.dest_bucket,
            "is_versioned": is_versioned,
            "seen": fingerprint([asdict(transfer), vars(conflicts), is_versioned]),
        }


def _check_overlap(folders: list[str], dest_keys: list[str], dest_folders: list[str]) -> None:
    """Jobs read their folders later, so no part of the same request may write there."""
    for folder in folders:
        if folder.startswith(tuple(dest_folders)) or any(
            one.startswith(folder) for one in dest_keys + dest_folders
        ):
            raise InvalidArgument(f"The destination overlaps the selected folder {folder}.")
