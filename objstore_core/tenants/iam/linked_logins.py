"""Which console account an identity at the log-in issuer belongs to."""

from __future__ import annotations

from django.db import IntegrityError, transaction
from django.db.models import QuerySet

from objstore_core.base.config import config
from objstore_core.base.errors import EntityAlreadyExists, ValidationError
from objstore_core.tenants import audit
from objstore_core.tenants.iam import external, limits
from objstore_core.tenants.models import ConsoleAccount

# In the Django session of an OIDC log-in: the subject that it was made with.
SESSION_KEY = "oidc_subject"


def is_enabled() -> bool:
    return config().oidc.allows(config().oidc.login_issuer)


def accounts_of(subject: str) -> QuerySet[ConsoleAccount]:
    """At most one. A link to an issuer that is no longer in use does not count."""
    if not (is_enabled() and subject and limits.is_storable(subject)):
        return ConsoleAccount.objects.none()
    return ConsoleAccount.objects.select_related("login").filter(
        oidc_issuer=_issuer(), oidc_subject=_normalized(subject), login__is_active=True
    )


@transaction.atomic
def link(account: ConsoleAccount, subject: str, actor: str) -> None:
    """An empty subject removes the link. Sessions of the previous subject end."""
    external.require_local(account.user)
    subject = _normalized(limits.check_text("oidc_subject", subject, 255))
    if subject and not is_enabled():
        raise ValidationError(
            "OIDC log-in is off: set oidc.login_issuer to one of oidc.issuers.",
            field="oidc_subject",
        )
    account.oidc_issuer, account.oidc_subject = _issuer() if subject else "", subject
    try:
        account.save(update_fields=["oidc_issuer", "oidc_subject"])
    except IntegrityError:
        raise EntityAlreadyExists(
            "This identity is linked to another account.", field="oidc_subject"
        ) from None
    audit.record(
        actor,
        "console_account.link",
        str(account.login),
        tenant_id=account.user.tenant_id,
        oidc_subject=subject,
    )


def _issuer() -> str:
    return config().oidc.login_issuer.rstrip("/")


def _normalized(subject: str) -> str:
    is_address = config().oidc.login_claim == "email" and subject.isascii()
    return subject.lower() if is_address else subject
