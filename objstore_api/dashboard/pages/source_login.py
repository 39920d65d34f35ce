"""Logging in through an OIDC identity source."""

from __future__ import annotations

from django.http import Http404, HttpRequest, HttpResponse

from objstore_api.dashboard.pages.oidc import OidcView
from objstore_api.dashboard.router import page
from objstore_core.base import namespace
from objstore_core.base.config import config
from objstore_core.tenants.iam.external import IdentitySource
from objstore_features.identity import accounts, sessions, web_identities


class _SourceView(OidcView):
    cookie, cookie_path = "source_pending", "/oauth_callback"

    def is_enabled(self) -> bool:
        return True

    def source_named(self, name: str) -> IdentitySource:
        source = IdentitySource.objects.filter(name=name, kind="oidc", enabled=True).first()
        if source is None:
            raise Http404
        return source

    @property
    def redirect_uri(self) -> str:
        """The browser must return to the cell that it came from."""
        base = "" if namespace.forwarded.get() else config().console.url
        return self.request.build_absolute_uri(base + self.cookie_path)


@page("login/oidc/source/<slug:source>/", "source_start")
class StartView(_SourceView):
    def get(self, request: HttpRequest, source: str) -> HttpResponse:
        issuer = web_identities.issuers().Issuer(self.source_named(source))
        url, pending = issuer.begin_login(self.redirect_uri)
        return self.send_to_issuer(url, pending | {"source": source})


class CallbackView(_SourceView):
    """It has MinIO's path, so that an issuer's list of redirect URIs can stay as it is."""

    def get(self, request: HttpRequest) -> HttpResponse:
        pending = self.pending()
        source = self.source_named(pending["source"])
        issuer = web_identities.issuers().Issuer(source)
        person = issuer.finish_login(self.redirect_uri, pending, request.GET)
        login = sessions.console_login(accounts.admit(source, person))
        return self.proceed(login.account, pending["next"])
