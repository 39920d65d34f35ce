"""The fields of each storage backend, which tiers and backup destinations share."""

from __future__ import annotations

from copy import deepcopy

from django import forms
from django.core.validators import RegexValidator

from objstore_api.dashboard.pages.integrations.forms import IntegrationForm, SecretField
from objstore_api.rest.configuration import Json

_PREFIX = forms.CharField(label="Prefix", required=False, help_text="An optional folder.")
# Each field is named after the backend's option.
_FIELDS: dict[str, dict[str, forms.Field]] = {
    "filesystem": {
        "location": forms.CharField(
            label="Directory",
            validators=[RegexValidator("^/", "Enter an absolute path, such as /mnt/archive.")],
            help_text="An existing directory, on the same shared file system on every host.",
        ),
    },
    "s3": {
        "endpoint_url": forms.CharField(
            label="Endpoint",
            required=False,
            validators=[
                RegexValidator(r"(?i)^https?://[^@\s]+$", "Enter http://HOST or https://HOST.")
            ],
            help_text="Such as https://s3.example.com. Leave it empty for AWS.",
        ),
        "region_name": forms.CharField(label="Region", required=False),
        "bucket_name": forms.CharField(label="Bucket"),
        "location": _PREFIX,
        "access_key": forms.CharField(
            label="Access key",
            required=False,
            help_text="Leave both keys empty to use each host's own AWS credentials.",
        ),
        "secret_key": SecretField(label="Secret key", required=False),
    },
    "sftp": {
        "host": forms.CharField(label="Server"),
        "params.port": forms.IntegerField(
            label="Port", required=False, min_value=1, max_value=65_535, help_text="22 if empty."
        ),
        "root_path": forms.CharField(label="Directory", required=False),
        "params.username": forms.CharField(label="User name"),
        "params.password": SecretField(label="Password", required=False, strip=False),
        "params.key_filename": forms.CharField(
            label="Private key file", required=False, help_text="A path that exists on every host."
        ),
        "host_key": forms.CharField(
            label="Host key",
            required=False,
            help_text="Such as ssh-ed25519 AAAA… If the key is unknown, Test shows it.",
        ),
    },
    "azure": {
        "account_name": forms.CharField(label="Storage account"),
        "azure_container": forms.CharField(label="Container"),
        "location": _PREFIX,
        "account_key": SecretField(label="Account key", required=False),
        "sas_token": SecretField(label="SAS token", required=False, help_text="Instead of a key."),
    },
    "gcs": {
        "bucket_name": forms.CharField(
            label="Bucket", help_text="Each host signs in with its GOOGLE_APPLICATION_CREDENTIALS."
        ),
        "project_id": forms.CharField(label="Project id", required=False),
        "location": _PREFIX,
    },
}


class StorageForm(IntegrationForm):
    """Its `kind` is a backend. Saved options that have no field here are kept."""

    kinds = {
        "s3": ("S3", "A bucket at AWS or on any other S3 server."),
        "filesystem": ("Directory", "A mounted file system, such as an NFS share."),
        "sftp": ("SFTP", "Every host needs django-storages[sftp]."),
        "azure": ("Azure Blob Storage", "Every host needs django-storages[azure]."),
        "gcs": ("Google Cloud Storage", "Every host needs django-storages[google]."),
    }
    test_note = "Test writes, reads and deletes a small file"

    def adapt(self) -> None:
        self._options = deepcopy(_FIELDS.get(self.kind, {}))
        self._hidden = self.saved.get("hidden_options", [])
        public = self.saved.get("public_options", {})
        self.initial = public | self.saved
        self.other_options = sorted({*public, *self._hidden} - self._options.keys())
        order = ["name"]
        for name, field in self._options.items():
            self.fields[name] = field
            order += [name, f"remove_{name}"]
            if self.saved and name not in public:
                field.required = False
            if name in self._hidden:
                self.keep_if_empty(name)
                field.help_text = f"{field.help_text} Enter it again if you change the server."
                self.fields[f"remove_{name}"] = forms.BooleanField(
                    label=f"Remove the stored {str(field.label).lower()}", required=False
                )
        self.order_fields(order)

    def clean(self) -> None:
        for name in self._hidden:
            if len(self.filled(name, f"remove_{name}")) == 2:
                self.add_error(name, "Enter a new value or remove the stored one, not both.")
        if self.kind == "s3" and not self.errors:
            has_secret = self.option_changes().get("secret_key", "secret_key" in self._hidden)
            if bool(has_secret) != bool(self.cleaned_data["access_key"]):
                self.add_error(
                    "secret_key", "Give both an access key and a secret key, or neither."
                )

    def option_changes(self) -> Json:
        """The options that the user has set, changed or (as None) removed."""
        return {
            name: self.cleaned_data[name] or None
            for name in self._options
            if name in self.changed_data or self.cleaned_data.get(f"remove_{name}")
        }

    def test_body(self) -> Json:
        return {"backend": self.kind, "option_changes": self.option_changes()}
