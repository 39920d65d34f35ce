"""Security headers of every page: the dashboard, the Django admin and the API reference."""

from __future__ import annotations

from django.http import HttpRequest, HttpResponse
from django.utils.deprecation import MiddlewareMixin

# No inline scripts or styles. Bootstrap draws its form controls with data: images.
POLICY = (
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; "
    "media-src 'self'; connect-src 'self'; form-action 'self'; base-uri 'none'; "
    "frame-ancestors 'none'"
)
# The API reference shows a downloaded image from a blob: URL.
_REFERENCE_POLICY = POLICY.replace("data:", "data: blob:")


class SecurityHeaders(MiddlewareMixin):
    def process_response(self, request: HttpRequest, response: HttpResponse) -> HttpResponse:
        if request.path.startswith("/ui/"):
            response.setdefault("Content-Security-Policy", POLICY)
            response["Cache-Control"] = "no-store"
        elif request.path.startswith("/api/v1/docs"):
            response.setdefault("Content-Security-Policy", _REFERENCE_POLICY)
        elif response.get("Content-Type", "").startswith("text/html"):
            response.setdefault("Content-Security-Policy", POLICY)
        return response
