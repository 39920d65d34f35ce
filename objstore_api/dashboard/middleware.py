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
# An object's page shows a PDF in a frame.
FRAMING_POLICY = f"{POLICY}; frame-src 'self'"
# The API reference shows a downloaded image from a blob: URL.
_REFERENCE_POLICY = POLICY.replace("data:", "data: blob:")


class SecurityHeaders(MiddlewareMixin):
    def process_response(self, request: HttpRequest, response: HttpResponse) -> HttpResponse:
        if request.path.startswith(("/ui/", "/oauth_callback")):
            response.setdefault("Content-Security-Policy", POLICY)
            # A download brings the object's own Cache-Control, which must not apply here.
            cache_s = getattr(response, "private_cache_s", 0)
            response["Cache-Control"] = f"private, max-age={cache_s}" if cache_s else "no-store"
        elif request.path.startswith("/api/v1/docs"):
            response.setdefault("Content-Security-Policy", _REFERENCE_POLICY)
        elif response.get("Content-Type", "").startswith("text/html"):
            response.setdefault("Content-Security-Policy", POLICY)
        return response
