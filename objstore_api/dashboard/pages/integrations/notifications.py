"""The addresses that are told about the store's problems."""

from __future__ import annotations

from urllib.parse import quote

from django import forms
from django.http import HttpRequest, HttpResponse

from objstore_api.dashboard.pages.integrations.base import FormPage, Integration, ListPage
from objstore_api.dashboard.pages.integrations.forms import IntegrationForm, SecretField
from objstore_api.dashboard.router import page
from objstore_api.rest.configuration import Json
from objstore_core.tenants.models import Role


class AddressForm(IntegrationForm):
    test_note = "Test sends a message or a heartbeat"

    name = forms.CharField(max_length=64, help_text="The URL is never shown again, only this name.")
    url = SecretField(
        label="URL",
        help_text="Such as mailtos://USER:PASSWORD@HOST?to=ADDRESS, ntfys://ntfy.sh/TOPIC, the"
        " https:// URL of a Slack or other webhook, or any URL that Apprise knows.",
    )
    heartbeat = forms.BooleanField(
        required=False,
        help_text="Request this URL every minute instead, so that an outside monitor notices when"
        " the store is gone.",
    )

    def test_body(self) -> Json:
        return self.filled("url", "heartbeat")

    def body(self) -> Json:
        return self.filled("name", "url", "heartbeat")


NOTIFICATIONS = Integration(
    tab="notifications",
    noun="recipient",
    icon="bell",
    purpose="A recipient gets a message when a problem begins or ends, such as a failed disk.",
    resource="notification-addresses",
    form=AddressForm,
)


@page("integrations/notifications/", "integrations_notifications")
class AddressListView(ListPage):
    role = Role.OPERATOR
    integration = NOTIFICATIONS

    def listing(self) -> Json:
        return dict(self.api.get(NOTIFICATIONS.resource))

    def post(self, request: HttpRequest) -> HttpResponse:
        if not (name := request.POST.get("remove")):
            return super().post(request)
        self.api.delete(f"{NOTIFICATIONS.resource}/{quote(name, safe='')}")
        return self.done(f"Removed {name}.")


@page("integrations/notifications/new/", "integrations_notifications_new")
class AddressFormView(FormPage):
    integration = NOTIFICATIONS
