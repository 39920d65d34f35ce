"""What the console may ask of PostgreSQL, and what people read when it gets no answer.

Not here: jobs and commands, which may ask for longer.
"""

from __future__ import annotations

from functools import cache

from django.conf import settings
from django.db import DataError
from django.http import HttpRequest, HttpResponse
from django.utils.deprecation import MiddlewareMixin
from psycopg.errors import QueryCanceled

# Who asked has long gone, and PostgreSQL would go on.
STATEMENT_S = 15


@cache
def limit_statements() -> None:
    """Let it hold for every connection this process opens from now on."""
    options = settings.DATABASES["default"]["OPTIONS"]
    options["options"] += f" -c statement_timeout={STATEMENT_S * 1000}"


class Unanswered(MiddlewareMixin):
    """A sentence instead of an unexplained error."""

    def process_exception(self, request: HttpRequest, exception: Exception) -> HttpResponse | None:
        if isinstance(exception, DataError):
            return _say(400, "The request contains an invalid value.")
        if isinstance(exception.__cause__, QueryCanceled):
            return _say(503, "The query timed out. Narrow it or try again later.")
        return None


def _say(status: int, sentence: str) -> HttpResponse:
    return HttpResponse(sentence, status=status, content_type="text/plain")
