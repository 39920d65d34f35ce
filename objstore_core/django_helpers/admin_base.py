"""What the admin pages of all applications share.

Promise: a list answers what its filters ask and nothing else; a page that was opened before
somebody else's change saves nothing; what is saved has its entry in the audit trail.
"""

from __future__ import annotations

from operator import attrgetter
from typing import Any

from django import forms
from django.contrib import admin, messages
from django.core import serializers
from django.db.models import Model, QuerySet
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.utils.crypto import salted_hmac

from objstore_core.django_helpers import trail

# What Django's filters append to the name of their field.
_ASKED = ("", "__exact", "__id__exact", "__isnull", "__gte", "__lt", "__isempty")
# The field of a form that tells what its page showed.
_SHOWN = "shown"


class _ChangedMeanwhileError(Exception):
    """The row is not what the page showed."""


class StoreAdmin(admin.ModelAdmin):  # type: ignore[type-arg]  # one base for many models
    """Rows by their key, lists by their filters, changes by who saw what they change."""

    # The dotted attribute that holds the id of a row's tenant, for the audit trail.
    tenant_attribute = ""

    def get_object(self, request: HttpRequest, object_id: str, from_field: Any = None) -> Any:
        # PostgreSQL has no such text, and says so with an error.
        if "\0" in object_id:
            return None
        return super().get_object(request, object_id, from_field)

    def lookup_allowed(self, lookup: str, value: str, request: HttpRequest | None = None) -> bool:
        """Django allows any question about a column, also one that takes PostgreSQL hours."""
        assert request is not None
        filters = [getattr(one, "parameter_name", one) for one in self.get_list_filter(request)]
        filters = [one[0] if isinstance(one, tuple) else one for one in filters]
        return lookup in [f"{one}{end}" for one in filters for end in _ASKED]

    def render_change_form(
        self,
        request: HttpRequest,
        context: dict[str, Any],
        add: bool = False,
        change: bool = False,
        form_url: str = "",
        obj: Any = None,
    ) -> HttpResponse:
        if change and self.has_change_permission(request, obj):
            page = context["adminform"]
            # Hidden; a form that comes back with mistakes keeps what its page showed first.
            page.form.fields[_SHOWN] = forms.CharField(
                widget=forms.HiddenInput, initial=_mark(obj, page.form)
            )
            page.fieldsets.append((None, {"fields": [_SHOWN]}))
        return super().render_change_form(request, context, add, change, form_url, obj)

    def changeform_view(self, request: HttpRequest, *args: Any, **kwargs: Any) -> HttpResponse:
        try:
            return super().changeform_view(request, *args, **kwargs)
        except _ChangedMeanwhileError:
            messages.error(request, "This record has changed since you opened it. Reload the page.")
            return HttpResponseRedirect(request.path)

    def save_model(self, request: HttpRequest, obj: Any, form: Any, change: bool) -> None:
        if not change:
            super().save_model(request, obj, form, change)
            return
        present = self.model._default_manager.select_for_update().get(pk=obj.pk)
        if _mark(present, form) != request.POST.get(_SHOWN):
            raise _ChangedMeanwhileError
        # Only what was edited: the store writes other columns at the same time.
        columns = {field.name for field in self.opts.concrete_fields}
        obj.save(update_fields=columns.intersection(form.changed_data))

    def log_addition(self, request: HttpRequest, obj: Any, message: Any) -> Any:
        self._tell(request, "create", obj)
        return super().log_addition(request, obj, message)

    def log_change(self, request: HttpRequest, obj: Any, message: Any) -> Any:
        if message:
            self._tell(request, "change", obj, **message[0]["changed"])
        return super().log_change(request, obj, message)

    def log_deletions(self, request: HttpRequest, queryset: QuerySet[Any]) -> Any:
        for obj in queryset:
            self._tell(request, "delete", obj)
        return super().log_deletions(request, queryset)

    def _tell(self, request: HttpRequest, did: str, obj: Model, **detail: Any) -> None:
        if self.tenant_attribute:
            detail["tenant_id"] = attrgetter(self.tenant_attribute)(obj)
        trail.tell(actor(request), f"{self.opts.db_table}.{did}", str(obj), **detail)


def actor(request: HttpRequest) -> str:
    """Whom the audit trail names for what is done in the admin."""
    return f"admin:{request.user.get_username()}"


def _mark(row: Model, form: Any) -> str:
    """Tells apart any two states of what a form shows of a row."""
    shown = serializers.serialize("json", [row], fields=list(form.base_fields))
    return salted_hmac(_SHOWN, shown).hexdigest()


class ReadOnlyAdmin(StoreAdmin):
    """A page that shows rows and changes none: history, or what only the store may write."""

    def has_add_permission(self, request: HttpRequest) -> bool:
        return False

    def has_change_permission(self, request: HttpRequest, obj: Any = None) -> bool:
        return False

    def has_delete_permission(self, request: HttpRequest, obj: Any = None) -> bool:
        return False


class KeptAdmin(StoreAdmin):
    """A page whose rows are made and removed by the store's own commands, and edited here."""

    def has_add_permission(self, request: HttpRequest) -> bool:
        return False

    def has_delete_permission(self, request: HttpRequest, obj: Any = None) -> bool:
        return False
