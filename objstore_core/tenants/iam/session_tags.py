"""The tags and the source identity of a role's session, from a request, a token or a chain."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from objstore_core.base.errors import InvalidIdentityToken, ValidationError
from objstore_core.tenants.iam import limits
from objstore_core.tenants.iam.models import IamSession
from objstore_core.tenants.policy.tags import tag_keys

TAGS_CLAIM = "https://aws.amazon.com/tags"
SOURCE_IDENTITY_CLAIM = "https://aws.amazon.com/source_identity"

# For issuers that cannot nest objects, AWS also takes one claim for each tag.
_FLAT_TAG = f"{TAGS_CLAIM}/principal_tags/"
_FLAT_TRANSITIVE = f"{TAGS_CLAIM}/transitive_tag_keys"
_SOURCE_IDENTITY = re.compile(r"[\w+=,.@-]{2,64}", re.ASCII)
_SOURCE_IDENTITY_KEY = "aws:sourceidentity"


@dataclass(frozen=True)
class SessionTags:
    """Raises `ValidationError` for what AWS's rules do not allow."""

    tags: Mapping[str, str] = field(default_factory=dict)
    # The names of the tags that later sessions of a chain inherit.
    transitive: Sequence[str] = ()
    source_identity: str | None = None

    def __post_init__(self) -> None:
        if len(self.tags) > limits.TAGS:
            raise ValidationError(f"A session can have at most {limits.TAGS} tags.")
        limits.check_tags(self.tags)
        limits.check_distinct_tags(self.tags)
        names = {name.lower() for name in self.tags}
        if any(name.startswith("aws:") for name in names):
            raise ValidationError("The key of a session tag must not start with aws:.")
        if not names.issuperset(name.lower() for name in self.transitive):
            raise ValidationError("Each transitive tag key must be the key of a session tag.")
        identity = self.source_identity
        if identity is not None and not _SOURCE_IDENTITY.fullmatch(identity):
            raise ValidationError(
                "A source identity has 2 to 64 letters, digits or _ + = , . @ - characters."
            )

    @classmethod
    def of_token(cls, claims: Mapping[str, Any]) -> SessionTags:
        """Malformed claims raise `InvalidIdentityToken`, since dropping a tag could skip a Deny."""
        nested = _typed(claims.get(TAGS_CLAIM, {}), dict)
        pairs = [
            *_typed(nested.get("principal_tags", {}), dict).items(),
            *((k.removeprefix(_FLAT_TAG), v) for k, v in claims.items() if k.startswith(_FLAT_TAG)),
        ]
        tags = {name: _single(value) for name, value in pairs}
        transitive = [
            _typed(name, str)
            for listed in (nested.get("transitive_tag_keys", []), claims.get(_FLAT_TRANSITIVE, []))
            for name in (listed if isinstance(listed, list) else [listed])
        ]
        if len(tags) < len(pairs) or nested.keys() - {"principal_tags", "transitive_tag_keys"}:
            raise InvalidIdentityToken("The token's session tags have repeated or unknown names.")
        identity = claims.get(SOURCE_IDENTITY_CLAIM)
        try:
            return cls(tags, transitive, None if identity is None else _single(identity))
        except ValidationError as error:
            raise InvalidIdentityToken(error.message) from None

    @property
    def transitive_tags(self) -> dict[str, str]:
        names = {name.lower() for name in self.transitive}
        return {name: value for name, value in self.tags.items() if name.lower() in names}

    def inheriting(self, parent: IamSession) -> SessionTags:
        """With what the calling session passes on, which the request cannot change."""
        inherited = parent.transitive_tags
        if {name.lower() for name in inherited} & {name.lower() for name in self.tags}:
            raise ValidationError("A session tag cannot replace an inherited transitive tag.")
        (identity,) = parent.claims.get(_SOURCE_IDENTITY_KEY, [self.source_identity])
        if self.source_identity not in (None, identity):
            raise ValidationError("The source identity of a session cannot be changed.")
        return SessionTags({**inherited, **self.tags}, [*inherited, *self.transitive], identity)

    def apply_to(self, session: IamSession) -> None:
        """Its tags take the place of the role's tags of the same names."""
        session.claims = session.claims | tag_keys("aws:principaltag", self.tags)
        if self.source_identity is not None:
            session.claims[_SOURCE_IDENTITY_KEY] = [self.source_identity]
        session.transitive_tags = self.transitive_tags


def _single(claim: object) -> str:
    return str(_typed(claim[0] if isinstance(claim, list) and len(claim) == 1 else claim, str))


def _typed(claim: object, kind: type) -> Any:
    if not isinstance(claim, kind):
        raise InvalidIdentityToken(
            "The token's session tags or source identity are malformed. Each has one text value."
        )
    return claim
