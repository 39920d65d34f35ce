"""The text of the policy editor: reading it, and adding examples and built statements to it."""

from __future__ import annotations

import json
import unicodedata
from typing import Any

from django import forms

from objstore_api.dashboard.form_fields import BucketsField
from objstore_api.rest.configuration import Json
from objstore_core.base.errors import InvalidArgument
from objstore_core.tenants.policy import presets
from objstore_core.tenants.policy.parser import VERSIONS

MAX_TEXT_LENGTH = 200_000
# Indenting takes space in the square of the depth.
MAX_DEPTH = 32
_TOO_DEEP = f"The policy is nested too deeply: the limit is {MAX_DEPTH} levels."

_ACTIONS = {
    "download": ("GetObject", "GetObjectVersion"),
    "upload": ("PutObject", "AbortMultipartUpload", "ListMultipartUploadParts"),
    "delete": ("DeleteObject", "DeleteObjectVersion"),
}


class BuilderForm(forms.Form):
    """A bucket's policy gets a `principal`, and any other policy gets `buckets`."""

    effect = forms.ChoiceField(choices=[("Allow", "Allow"), ("Deny", "Deny")])
    principal = forms.CharField(label="Who", help_text="A user's name, an ARN, or * for everyone.")
    actions = forms.MultipleChoiceField(
        label="To",
        choices=[(name, name.capitalize()) for name in ("list", *_ACTIONS)],
        widget=forms.CheckboxSelectMultiple,
        initial=["download"],
    )
    buckets = BucketsField()
    prefix: Any = forms.CharField(label="In the folder", required=False, help_text="Empty for all.")

    def __init__(self, data: Any = None, *, bucket: str | None) -> None:
        super().__init__(data, auto_id="builder-%s")
        self.bucket = bucket
        del self.fields["buckets" if bucket else "principal"]

    def statements(self) -> list[Json]:
        """What the form describes, without the principal. An Allow leaves out old versions."""
        given = self.cleaned_data
        is_deny = given["effect"] == "Deny"
        on_objects = [one for name in given["actions"] for one in _ACTIONS.get(name, ())]
        listings = ["ListBucket", "ListBucketVersions"] if "list" in given["actions"] else []
        prefix = presets.folder_prefix(given["prefix"])
        if is_deny and listings and prefix:
            raise InvalidArgument(
                "A Deny cannot hide one folder from a listing of the whole bucket."
                " Allow listing only the other folders instead."
            )
        built = presets.statements(
            [self.bucket] if self.bucket else given["buckets"],
            prefix,
            [one for one in on_objects if is_deny or "Version" not in one],
            [one for one in listings if is_deny or "Version" not in one],
        )
        return [one | {"Effect": given["effect"]} for one in built if one["Action"]]


def editor(kind: str, rows: int = 14) -> forms.Textarea:
    """A text area that policy-editor.js checks as a policy of this kind, or as `inline` ones."""
    attributes = {"class": "font-monospace", "spellcheck": "false", "wrap": "off"}
    return forms.Textarea({"rows": rows, "cols": 80, "data-policy": kind, **attributes})


def formatted(document: Json) -> str:
    """A document as the editor shows it."""
    return json.dumps(document, indent=2, ensure_ascii=False)


def parse(text: str) -> Json:
    """The JSON object in the editor. It is empty if the text is."""
    if len(text) > MAX_TEXT_LENGTH:
        raise InvalidArgument(f"The text is longer than {MAX_TEXT_LENGTH:,} characters.")
    try:
        policy = json.loads(text.lstrip("\ufeff").rstrip() or "{}", object_pairs_hook=_unique)
    except RecursionError:
        raise InvalidArgument(_TOO_DEEP) from None
    except ValueError as error:
        line = getattr(error, "lineno", None)
        message = f"The policy is not valid JSON. {error}.{_stray_character(error)}"
        raise InvalidArgument(message, line=line) from None
    if not isinstance(policy, dict):
        raise InvalidArgument("A policy is a JSON object with a Statement.")
    _check_depth(policy)
    return policy


def _check_depth(policy: Json) -> None:
    level: list[Any] = [policy]
    for _ in range(MAX_DEPTH):
        inner = (one.values() if isinstance(one, dict) else one for one in level)
        level = [value for values in inner for value in values if isinstance(value, dict | list)]
    if level:
        raise InvalidArgument(_TOO_DEEP)


def statements_of(policy: Any) -> list[Any]:
    """The statements of a document that may be invalid."""
    stored = policy.get("Statement", []) if isinstance(policy, dict) else []
    return stored if isinstance(stored, list) else [stored]


def extended(policy: Any, statements: list[Json]) -> Json:
    """The policy, which may be empty, with more statements."""
    if not isinstance(policy, dict):
        raise InvalidArgument("A policy is a JSON object with a Statement.")
    policy = policy or {"Version": VERSIONS[0]}
    if policy.get("Version") != VERSIONS[0] and "${" in json.dumps(statements):
        raise InvalidArgument(f"A folder with $ or ? in its name needs the Version {VERSIONS[0]}.")
    return {**policy, "Statement": [*statements_of(policy), *statements]}


def examples(bucket: str) -> dict[str, Json]:
    """Common statements of a bucket's policy, by label."""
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


def _stray_character(error: ValueError) -> str:
    """Text from a web page or a word processor has spaces and quotes that only look right."""
    found = error.doc[error.pos : error.pos + 1] if isinstance(error, json.JSONDecodeError) else ""
    if found.isascii():
        return ""
    name = unicodedata.name(found, "character").lower()
    return f" Replace the {name} (U+{ord(found):04X}) there: JSON needs plain spaces and quotes."


def _unique(pairs: list[tuple[str, Any]]) -> Json:
    if len(members := dict(pairs)) < len(pairs):
        raise ValueError("An object has the same name twice")
    return members
