"""Accept the private certificate authorities that curl and MinIO accept.

Python and urllib3 turn on OpenSSL's strict mode, which refuses a CA made by `openssl req -x509`
because it has no key usage. Without that mode, signatures, names and dates are still verified.
"""

import ssl
from functools import cache
from typing import Any


def without_strict_mode(context: ssl.SSLContext) -> ssl.SSLContext:
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


@cache
def disable_strict_mode() -> None:
    """For libraries that take no context. It affects every later context of this process."""
    flags = vars(ssl.SSLContext)["verify_flags"]

    def set_flags(context: ssl.SSLContext, value: int) -> None:
        flags.fset(context, value & ~ssl.VERIFY_X509_STRICT)

    context_class: Any = ssl.SSLContext
    context_class.verify_flags = flags.setter(set_flags)
