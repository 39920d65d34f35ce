"""IAM in the Django admin. Changes go through the REST resources, which keep revocation prompt."""

from __future__ import annotations

from typing import Any, ClassVar

from django.contrib import admin, messages
from django.db.models import QuerySet
from django.http import HttpRequest, HttpResponse

from objstore_api.dashboard import iam_forms
from objstore_api.dashboard.access_forms import ApiForm
from objstore_api.dashboard.admin_site.base import ServiceAdmin, api_for
from objstore_api.dashboard.views import EXPECTED_ERRORS, describe_error
from objstore_core.django_helpers.admin_base import ReadOnlyAdmin
from objstore_core.tenants.iam.models import (
    IamGroup,
    IamRole,
    IamSession,
    ManagedPolicy,
    Membership,
    OidcProvider,
)


def _delete_each(request: HttpRequest, chosen: QuerySet[Any], path: str, done: str) -> None:
    for row in chosen:
        try:
            api_for(request).delete(path.format(row.pk))
            messages.success(request, f"{row}: {done}.")
        except EXPECTED_ERRORS as error:
            messages.error(request, f"{row}: {describe_error(error)[1]}")


class _Revocable(ReadOnlyAdmin):
    def has_remove_permission(self, request: HttpRequest) -> bool:
        return request.user.is_superuser


class _EntityAdmin(ServiceAdmin, _Revocable):
    edit_form: ClassVar[type[ApiForm]]

    list_display = ("name", "tenant", "arn", "created")
    list_select_related = ("tenant",)
    search_fields = ("name", "tenant__name")
    ordering = ("tenant__name", "name")
    actions: Any = ("remove",)

    def change_view(
        self, request: HttpRequest, object_id: str, form_url: str = "", extra_context: Any = None
    ) -> HttpResponse:
        entity = self.get_object(request, object_id)
        if entity is None or not request.user.is_superuser:
            return super().change_view(request, object_id, form_url, extra_context)
        api, path = api_for(request), f"{self.resource}/{entity.pk}"
        return self.form_page(request, self.edit_form(api, path, initial=api.get(path)), entity.arn)

    @admin.action(description="Delete", permissions=["remove"])
    def remove(self, request: HttpRequest, chosen: QuerySet[Any]) -> None:
        _delete_each(request, chosen, self.resource + "/{}", "deleted")


@admin.register(IamGroup)
class GroupAdmin(_EntityAdmin):
    resource, new_form, edit_form = "iam/groups", iam_forms.NewGroupForm, iam_forms.GroupForm


@admin.register(IamRole)
class RoleAdmin(_EntityAdmin):
    resource, new_form, edit_form = "iam/roles", iam_forms.NewRoleForm, iam_forms.RoleForm
    actions = ("remove", "revoke")

    @admin.action(description="Revoke sessions", permissions=["remove"])
    def revoke(self, request: HttpRequest, chosen: QuerySet[IamRole]) -> None:
        _delete_each(request, chosen, "iam/roles/{}/sessions", "sessions revoked")


@admin.register(ManagedPolicy)
class PolicyAdmin(_EntityAdmin):
    resource, new_form, edit_form = "iam/policies", iam_forms.NewPolicyForm, iam_forms.PolicyForm


@admin.register(OidcProvider)
class ProviderAdmin(_EntityAdmin):
    resource = "iam/providers"
    new_form, edit_form = iam_forms.NewProviderForm, iam_forms.ProviderForm


@admin.register(Membership)
class MembershipAdmin(ReadOnlyAdmin):
    list_display = ("user", "group")
    list_select_related = ("user__tenant", "group__tenant")
    search_fields = ("user__name", "group__name")


@admin.register(IamSession)
class SessionAdmin(_Revocable):
    list_display = fields = ("id", "arn", "issued_to", "created", "expires_at")
    list_select_related = ("role", "user__tenant")
    search_fields = ("id", "issued_to", "role__name")
    ordering = ("-expires_at",)
    actions = ("revoke",)

    @admin.action(description="Revoke", permissions=["remove"])
    def revoke(self, request: HttpRequest, chosen: QuerySet[IamSession]) -> None:
        _delete_each(request, chosen, "iam/sessions/{}", "revoked")
