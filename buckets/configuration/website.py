"""A bucket's website: its index and error documents, and its redirects."""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from typing import Self

from buckets.configuration.document import Document, is_xml_text
from objstore_core.base.errors import InvalidArgument
from objstore_core.base.names import MAX_KEY_BYTES

MAX_RULES = 50
PROTOCOLS = ("http", "https")
REDIRECT_CODES = (301, 302, 303, 307, 308)

# As in S3, a path may follow the host.
_HOST = re.compile(
    r"([A-Za-z0-9._-]{1,253}|\[[0-9A-Fa-f:.]{2,45}\])(:[0-9]{1,5})?(/[!-~]{0,1024})?"
)


@dataclass(frozen=True, kw_only=True)
class RoutingRule:
    """Redirects keys with `prefix`; with `error_code`, only if they would fail with that status."""

    prefix: str | None = None
    error_code: int | None = None
    host: str | None = None
    protocol: str | None = None
    replace_prefix: str | None = None
    replace_key: str | None = None
    status: int | None = None

    def __post_init__(self) -> None:
        _check_host(self.host, self.protocol)
        for text in (self.prefix, self.replace_prefix, self.replace_key):
            _check_key(text)
        if self.error_code is not None and not 400 <= self.error_code <= 599:
            raise InvalidArgument("A rule's error code is between 400 and 599.")
        if self.status not in (None, *REDIRECT_CODES):
            raise InvalidArgument(f"A redirect's status is one of {REDIRECT_CODES}.")
        if self.replace_prefix is not None and self.replace_key is not None:
            raise InvalidArgument("A rule replaces either the prefix or the whole key.")
        if {self.host, self.protocol, self.replace_prefix, self.replace_key} == {None}:
            raise InvalidArgument("A rule must change the host, the protocol or the key.")

    def target(self, key: str) -> tuple[str, str]:
        """The rule's replacement, and the rest of the visitor's key, which follows it."""
        if self.replace_prefix is not None:
            return self.replace_prefix, key.removeprefix(self.prefix or "")
        return ("", key) if self.replace_key is None else (self.replace_key, "")


@dataclass(frozen=True, kw_only=True)
class Website(Document):
    """Has either an index document, or a host to which every request is redirected."""

    KIND = "website"

    index_document: str | None = None
    error_document: str | None = None
    redirect_host: str | None = None
    redirect_protocol: str | None = None
    rules: Sequence[RoutingRule] = ()

    def __post_init__(self) -> None:
        _check_host(self.redirect_host, self.redirect_protocol)
        _check_key(self.index_document)
        _check_key(self.error_document)
        if self.redirect_host is not None:
            if self.index_document or self.error_document or self.rules:
                raise InvalidArgument("A website that redirects everything has no other settings.")
        elif self.redirect_protocol is not None:
            raise InvalidArgument("A protocol needs a host to redirect to.")
        elif not self.index_document or "/" in self.index_document:
            raise InvalidArgument("The index document is a name without a slash: index.html.")
        if self.error_document == "":
            raise InvalidArgument("The error document's key is empty.")
        if len(self.rules) > MAX_RULES:
            raise InvalidArgument(f"A website has at most {MAX_RULES} routing rules.")

    def rule_for(self, key: str, error_code: int | None) -> RoutingRule | None:
        """The first rule for a request, or for the status that it failed with."""
        if self.redirect_host is not None:
            return RoutingRule(host=self.redirect_host, protocol=self.redirect_protocol)
        for rule in self.rules:
            if rule.error_code == error_code and key.startswith(rule.prefix or ""):
                return rule
        return None

    def dumps(self) -> str:
        return json.dumps(asdict(self))

    @classmethod
    def loads(cls, text: str, bucket: str) -> Self:
        stored = json.loads(text)
        return cls(**stored | {"rules": [RoutingRule(**rule) for rule in stored["rules"]]})


def _check_host(host: str | None, protocol: str | None) -> None:
    if host is not None and not _HOST.fullmatch(host):
        raise InvalidArgument("A redirect's host is a name such as example.org, without https://.")
    if protocol not in (None, *PROTOCOLS):
        raise InvalidArgument("A redirect's protocol is http or https.")


def _check_key(text: str | None) -> None:
    if text is not None and (not is_xml_text(text) or len(text.encode()) > MAX_KEY_BYTES):
        raise InvalidArgument(
            f"A key has at most {MAX_KEY_BYTES} bytes, and no control characters."
        )
