"""The list, form and removal pages that each kind of integration specializes."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, ClassVar

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponse
from django.urls import reverse

from objstore_api.dashboard.form_fields import require_typed
from objstore_api.dashboard.pages.integrations.forms import IntegrationForm, errors_into_fields
from objstore_api.dashboard.router import page
from objstore_api.dashboard.tabs import Tab
from objstore_api.dashboard.views import PageView
from objstore_api.rest.configuration import Json
from objstore_core.base.errors import InvalidArgument
from objstore_core.tenants.models import Role

# The label and least role of each tab. Its URL is named `ui:integrations_TAB`.
_TABS = {
    "targets": ("Event targets", Role.TENANT_ADMIN),
    "remotes": ("Remotes", Role.TENANT_ADMIN),
    "tiers": ("Tiers", Role.TENANT_ADMIN),
    "cdns": ("CDNs", Role.TENANT_ADMIN),
    "notifications": ("Notifications", Role.OPERATOR),
    "backups": ("Backups", Role.OPERATOR),
    "import": ("Import", Role.OPERATOR),
}


@dataclass(frozen=True, kw_only=True)
class Integration:
    """`resource` is the path of its REST collection."""

    tab: str
    noun: str
    icon: str
    purpose: str
    resource: str
    form: type[IntegrationForm]

    @property
    def label(self) -> str:
        return _TABS[self.tab][0]

    @property
    def url(self) -> str:
        return reverse(f"ui:integrations_{self.tab}")


@page("integrations/", "integrations")
class IntegrationsView(PageView):
    role = Role.TENANT_ADMIN

    def get(self, request: HttpRequest) -> HttpResponse:
        return self.redirect(reverse("ui:integrations_targets"))


class IntegrationPage(PageView):
    """A page under one tab of the section."""

    section = "integrations"
    integration: ClassVar[Integration]

    def show(self, template: str, **context: Any) -> HttpResponse:
        """Render one of the section's templates."""
        tabs = [
            Tab(label, reverse(f"ui:integrations_{tab}"), tab == self.integration.tab)
            for tab, (label, role) in _TABS.items()
            if role in self.identity.roles
        ]
        shared = {"tabs": tabs, "integration": self.integration, "title": self.integration.label}
        return self.render(f"dashboard/integrations/{template}.html", shared | context)

    def test(self, body: Json) -> str:
        """Run a connection test, and return what worked."""
        return str(self.api.post(f"connection-tests/{self.integration.resource}", body)["detail"])


class ListPage(IntegrationPage):
    """Operators manage the list. A tenant's admin sees the names that its buckets may use."""

    role = Role.TENANT_ADMIN

    def get(self, request: HttpRequest) -> HttpResponse:
        if not self.identity.is_operator:
            return self.show("usable", results=self.api.get("integrations")[self.integration.tab])
        return self.show(self.integration.tab, **self.listing())

    def post(self, request: HttpRequest) -> HttpResponse:
        if not (name := request.POST.get("test")):
            raise InvalidArgument("Unknown action.")
        return self.done(f"{name}: {self.test({'existing': name})}")

    def listing(self) -> Json:
        """One page of the REST collection."""
        return dict(self.api.get(self.integration.resource, cursor=self.cursor or None, limit=50))


class FormPage(IntegrationPage):
    """Adds an integration, or edits the one that the URL names."""

    template: ClassVar[str] = "form"

    def get(self, request: HttpRequest, name: str = "") -> HttpResponse:
        if (form := self.form(name, None)) is None:
            return self.show("kinds", title=self.title(name), kinds=self.integration.form.kinds)
        return self.show_form(name, form)

    def post(self, request: HttpRequest, name: str = "") -> HttpResponse:
        if (form := self.form(name, request.POST)) is None:
            raise InvalidArgument("Choose a kind first.")
        if request.POST.get("do") == "test":
            return self._test_form(name, form)
        if form.is_valid():
            with errors_into_fields(form):
                return self.save(name, form)
        return self.show_form(name, form)

    def form(self, name: str, data: Any) -> IntegrationForm | None:
        """None until the user has picked a kind."""
        form_class = self.integration.form
        if name:
            saved = self.api.get(f"{self.integration.resource}/{name}")
            return form_class(data, kind=self.kind_of(saved), saved=saved)
        kind = self.request.GET.get("kind", "")
        if form_class.kinds and kind not in form_class.kinds:
            return None
        form = form_class(data, kind=kind)
        form.initial["tenant"] = self.tenant.name
        return form

    def kind_of(self, saved: Json) -> str:
        """Which of the form's kinds a saved integration is."""
        return str(saved.get("kind", ""))

    def title(self, name: str) -> str:
        """The page's heading."""
        return name or f"Add {self.integration.noun}"

    def show_form(self, name: str, form: IntegrationForm, **context: Any) -> HttpResponse:
        """Render the form with what was typed into it."""
        kind = form.kinds.get(form.kind)
        return self.show(
            self.template, title=self.title(name), name=name, form=form, kind=kind, **context
        )

    def save(self, name: str, form: IntegrationForm) -> HttpResponse:
        """Send a valid form to the REST resource."""
        if name:
            self.api.patch(f"{self.integration.resource}/{name}", form.body())
            return self.done(f"Saved {name}.", self.integration.url)
        created = self.api.post(self.integration.resource, form.body())
        if warning := created.get("warning"):
            messages.warning(self.request, warning)
        return self.added(created, form)

    def added(self, created: Json, form: IntegrationForm) -> HttpResponse:
        """The response to a successful addition."""
        return self.done(f"Added {created['name']}.", self.integration.url)

    def _test_form(self, name: str, form: IntegrationForm) -> HttpResponse:
        """Only the result is swapped into the page, so the form stays as it was typed."""
        form.drop("name")
        passed = ""
        if form.is_valid():
            with errors_into_fields(form):
                passed = self.test(form.test_body() | ({"existing": name} if name else {}))
        return self.show("result", form=form, passed=passed, failure="The test failed.")


class RemovalForm(forms.Form):
    confirmation = forms.CharField(label="Type its name to confirm", required=False)


class RemovalPage(IntegrationPage):
    """Shows what depends on an integration. If anything does, its name must be typed."""

    # Whether the resource needs `force` to remove something that has dependents.
    needs_force: ClassVar[bool] = False

    def get(self, request: HttpRequest, name: str) -> HttpResponse:
        return self._page(name, RemovalForm())

    def post(self, request: HttpRequest, name: str) -> HttpResponse:
        form, is_used = RemovalForm(request.POST), bool(self._dependents(name)["total"])
        if form.is_valid() and (not is_used or require_typed(form, "confirmation", name)):
            with errors_into_fields(form):
                query = {"force": is_used} if self.needs_force else {}
                self.api.delete(f"{self.integration.resource}/{name}", **query)
                return self.done(f"Removed {name}.", self.integration.url)
        return self._page(name, form)

    def _dependents(self, name: str) -> Json:
        return dict(self.api.get(f"{self.integration.resource}/{name}/dependents"))

    def _page(self, name: str, form: RemovalForm) -> HttpResponse:
        found = self._dependents(name)
        if not found["total"]:
            del form.fields["confirmation"]
        is_blocked = any(one["blocks"] for one in found["dependents"])
        return self.show(
            "remove", title=f"Remove {name}", form=form, is_blocked=is_blocked, **found
        )
