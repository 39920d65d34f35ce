"""Editors of a bucket's configuration. They refuse to overwrite someone else's change."""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from contextlib import suppress
from typing import ClassVar

from django import forms
from django.http import HttpRequest, HttpResponse

from objects.services.denials import probing
from objstore_api.dashboard.pages.buckets.base import BucketPage
from objstore_api.dashboard.templatetags.ui import size
from objstore_api.dashboard.views import errors_into
from objstore_api.rest.configuration import Json
from objstore_core.base.errors import (
    AccessDenied,
    InvalidArgument,
    InvalidRequest,
    NoSuchConfiguration,
    PreconditionFailed,
)

CONFLICT = "These settings were changed after you opened them. Open the tab again."

# The action that changing each part takes, without `s3:`.
_ACTIONS = {
    "acl": "PutBucketAcl",
    "audit": "PutBucketLogging",
    "cdn": "PutBucketWebsite",
    "cors": "PutBucketCORS",
    "encryption": "PutEncryptionConfiguration",
    "iceberg": "PutBucketPolicy",
    "intelligent-tiering": "PutIntelligentTieringConfiguration",
    "inventory": "PutInventoryConfiguration",
    "lifecycle": "PutLifecycleConfiguration",
    "logging": "PutBucketLogging",
    "mfa-delete": "PutBucketVersioning",
    "notifications": "PutBucketNotification",
    "object-lock": "PutBucketObjectLockConfiguration",
    "ownership": "PutBucketOwnershipControls",
    "policy": "PutBucketPolicy",
    "public-access": "PutBucketPublicAccessBlock",
    "replication": "PutReplicationConfiguration",
    "tags": "PutBucketTagging",
    "versioning": "PutBucketVersioning",
    "website": "PutBucketWebsite",
}


def digest_of(document: Json) -> str:
    """Ties a confirmation to the change that was shown, so that a later edit is shown again."""
    return hashlib.sha256(repr(document).encode()).hexdigest()


class SettingsForm(forms.Form):
    """Edits the REST resource `part`, or one of its rules."""

    part: ClassVar[str]
    title: ClassVar[str]
    operators_only: ClassVar[bool] = False
    may_save = True
    # While a change waits for its confirmation: the result of `review`, with the change's digest.
    question: Json | None = None

    etag = forms.CharField(required=False, widget=forms.HiddenInput)

    def prepare(self, view: BucketPage) -> None:
        """Adapt the fields and `initial`, which starts as the stored document."""

    def review(self, view: BucketPage) -> Json:
        """If the change cannot be undone: a `template` that shows its effect, and its context."""
        return {}

    def mend(self, view: BucketPage, refusal: InvalidRequest) -> None:
        """Make the change that a refused rule needs, or raise the refusal."""
        raise refusal

    def after_save(self, view: BucketPage) -> None:
        """Follow up on a change that was stored."""

    def is_confirmed(self, view: BucketPage) -> bool:
        """Whether the user has seen and confirmed exactly this change."""
        return self.data.get("previewed") == digest_of(self.document())

    def document(self) -> Json:
        """What to store. An empty document removes the part."""
        return {
            name: value
            for name, value in self.cleaned_data.items()
            if name != "etag" and value not in ("", None, {})
        }


class SettingsPage(BucketPage):
    """Shows a card for each of its forms that the user may read."""

    template: ClassVar[str]
    cards: ClassVar[Sequence[type[SettingsForm]]] = ()

    def get(self, request: HttpRequest, bucket: str) -> HttpResponse:
        return self.overview()

    def post(self, request: HttpRequest, bucket: str) -> HttpResponse:
        kind = next((one for one in self.cards if one.part == request.POST.get("part")), None)
        if kind is None:
            raise InvalidArgument("This page has no such setting.")
        form = self.form(kind, *self.load(kind.part), bound=True)
        if form.is_valid():
            with errors_into(form):
                if not form.is_confirmed(self) and (review := form.review(self)):
                    form.question = review | {"digest": digest_of(form.document())}
                    return self.overview(form)
                self.save(kind.part, form.document(), form.cleaned_data["etag"])
                form.after_save(self)
                return self.done(f"{kind.title}: saved.", self.url(self.tab))
        return self.overview(form)

    def overview(self, refused: SettingsForm | None = None) -> HttpResponse:
        cards = []
        for kind in self.cards:
            with suppress(AccessDenied), probing():
                cards.append(
                    refused if isinstance(refused, kind) else self.form(kind, *self.load(kind.part))
                )
        return self.show_cards(cards)

    def show_cards(self, cards: list[SettingsForm]) -> HttpResponse:
        """Render the page with the cards that the user may read."""
        if self.cards and not cards:
            raise AccessDenied("You may not read these settings.")
        return self.show(self.template, cards=cards, **self.context())

    def context(self) -> Json:
        return {}

    def form(
        self, kind: type[SettingsForm], stored: Json, etag: str, *, bound: bool = False
    ) -> SettingsForm:
        form = kind(
            self.request.POST if bound else None,
            initial={**stored, "etag": etag},
            auto_id=f"{kind.part}-%s",
        )
        form.prepare(self)
        form.may_save = self.may_save(kind)
        return form

    def may_save(self, kind: type[SettingsForm]) -> bool:
        """Whether to offer saving a form."""
        if kind.operators_only:
            return self.identity.is_operator
        return self.may(f"s3:{_ACTIONS[kind.part]}")

    def load(self, part: str) -> tuple[Json, str]:
        """The document and its ETag; both are empty if it is not set."""
        try:
            response = self.api.send("GET", f"{self.resource}/{part}")
        except NoSuchConfiguration:
            return {}, ""
        return response.data, response["ETag"]

    def save(self, part: str, document: Json, etag: str) -> None:
        condition = {"If-Match": etag} if etag else {"If-None-Match": "*"}
        try:
            self.api.send(
                "PUT" if document else "DELETE",
                f"{self.resource}/{part}",
                document,
                headers={**condition, **self.mfa_headers},
            )
        except PreconditionFailed:
            raise PreconditionFailed(CONFLICT) from None


class RulesPage(SettingsPage):
    """A list of rules. `?rule=` opens the editor of the one at that position, or of a `new` one."""

    rule_form: ClassVar[type[SettingsForm]]
    columns: ClassVar[Sequence[str]]
    advice: ClassVar[str]
    noun: ClassVar[str] = "rule"
    template = "rules"
    editor_template = "rule"

    def cells(self, rule: Json) -> Sequence[str]:
        raise NotImplementedError

    def review(self, rule: Json) -> Json:
        """Context for the editor if the user must see something before the rule is saved."""
        return {}

    def to_document(self, rules: list[Json]) -> Json:
        return {"rules": rules} if rules else {}

    def context(self) -> Json:
        rules, etag = self._rules()
        return {
            "rules": [(rule, self.cells(rule)) for rule in rules],
            "etag": etag,
            "may_edit": self.may_save(self.rule_form),
        }

    def get(self, request: HttpRequest, bucket: str) -> HttpResponse:
        if "rule" not in request.GET:
            return self.overview()
        rules, etag = self._rules()
        stored = [*rules, {}][self._position(request.GET["rule"], rules)]
        return self.show(self.editor_template, form=self.form(self.rule_form, stored, etag))

    def post(self, request: HttpRequest, bucket: str) -> HttpResponse:
        if "part" in request.POST:
            return super().post(request, bucket)
        (rules, _), etag = self._rules(), request.POST.get("etag", "")
        position = self._position(request.POST.get("remove") or request.GET.get("rule"), rules)
        before, after = rules[:position], rules[position + 1 :]
        if "remove" in request.POST:
            self.save(self.rule_form.part, self.to_document(before + after), etag)
            return self.done(f"Deleted the {self.noun}.", self.url(self.tab))
        form = self.form(self.rule_form, [*rules, {}][position], etag, bound=True)
        if form.is_valid():
            with errors_into(form):
                rule = form.document()
                if review := self.review(rule):
                    return self.show(self.editor_template, form=form, **review)
                document = self.to_document([*before, rule, *after])
                try:
                    self.save(self.rule_form.part, document, etag)
                except InvalidRequest as refusal:
                    form.mend(self, refusal)
                    self.save(self.rule_form.part, document, etag)
                form.after_save(self)
                return self.done(f"Saved the {self.noun}.", self.url(self.tab))
        return self.show(self.editor_template, form=form)

    def _rules(self) -> tuple[list[Json], str]:
        stored, etag = self.load(self.rule_form.part)
        return list(stored.get(f"{self.noun}s", ())), etag

    def _position(self, given: str | None, rules: list[Json]) -> int:
        positions = [*map(str, range(len(rules))), "new"]
        if given not in positions:
            raise PreconditionFailed(CONFLICT)
        return positions.index(given)


def scope_of(rule: Json) -> str:
    """A rule's filter in words."""
    phrases = {
        "prefix": "starting with {}",
        "suffix": "ending with {}",
    }
    parts = [phrase.format(rule[name]) for name, phrase in phrases.items() if rule.get(name)]
    sizes = {"size_greater_than": "over", "size_less_than": "under"}
    parts += [f"{word} {size(rule[name])}" for name, word in sizes.items() if rule.get(name)]
    parts += [f"tagged {name}={value}" for name, value in rule.get("tags", {}).items()]
    return f"Objects {', '.join(parts)}" if parts else "All objects"
