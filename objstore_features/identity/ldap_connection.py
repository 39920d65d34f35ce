"""A connection to a directory. It verifies certificates, follows no referral and only reads."""

from __future__ import annotations

import ssl
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import lru_cache
from typing import Any
from urllib.parse import urlsplit

import ldap3
from ldap3.core import results
from ldap3.core.exceptions import LDAPException
from ldap3.operation.search import parse_filter

from objstore_core.base.errors import IDPCommunicationError
from objstore_core.base.outbound import policy
from objstore_features.identity.options import LdapOptions

TIMEOUT_S = 5
_MAX_CLAUSES = 100
_REFUSED = (
    results.RESULT_INVALID_CREDENTIALS,
    results.RESULT_INAPPROPRIATE_AUTHENTICATION,
    # Some servers answer so for a disabled or locked account.
    results.RESULT_UNWILLING_TO_PERFORM,
    results.RESULT_CONSTRAINT_VIOLATION,
)


@dataclass(frozen=True)
class Entry:
    """`attributes` has lower-case names."""

    dn: str
    attributes: dict[str, list[bytes]]

    def texts(self, name: str) -> list[str]:
        """An attribute's values, in lower case and in order."""
        return sorted(one.decode(errors="replace").lower() for one in self.attributes.get(name, ()))


class Connection:
    """Its methods raise `IDPCommunicationError` for an answer that is refused or incomplete."""

    def __init__(self, client: Any) -> None:
        self._client = client

    def bind(self, name: str, password: str) -> bool:
        """Whether the password is right. An empty one would be an anonymous bind."""
        if not (name and password) or "\0" in password:
            return False
        client = self._client
        # As bytes, or the library would apply SASLprep and so change some passwords.
        client.user, client.password = name, password.encode(errors="replace")
        client.authentication = ldap3.SIMPLE
        client.bind(read_server_info=False)
        self._expect("a bind", *_REFUSED)
        return bool(client.result["result"] == results.RESULT_SUCCESS)

    def search(
        self, base: str, query: str, attributes: Sequence[str] = (), *, first: int = 0
    ) -> list[Entry]:
        """All matches below a base that must exist, or only the `first` ones."""
        self._client.search(base, query, attributes=list(attributes), size_limit=first)
        self._expect(
            f"a search of {base}", *([results.RESULT_SIZE_LIMIT_EXCEEDED] if first else [])
        )
        return self._entries()

    def read(self, name: str, query: str, attributes: Sequence[str] = ()) -> list[Entry]:
        """The entry with this DN, if it exists and matches."""
        self._client.search(name, query, ldap3.BASE, attributes=list(attributes))
        self._expect(f"reading {name}", results.RESULT_NO_SUCH_OBJECT)
        return self._entries()

    def _expect(self, request: str, *tolerated: int) -> None:
        result = self._client.result
        if result["result"] not in (results.RESULT_SUCCESS, *tolerated):
            message = f"The directory answered {request} with {result['description']}."
            raise IDPCommunicationError(message)

    def _entries(self) -> list[Entry]:
        return [
            Entry(one["dn"], {k.lower(): v for k, v in one["raw_attributes"].items() if v})
            for one in self._client.response or ()
            if one["type"] == "searchResEntry"
        ]


@contextmanager
def connect(options: LdapOptions, password: str) -> Iterator[Connection]:
    """The first server that accepts the service account."""
    problems = []
    for url in options.servers:
        client, is_bound = None, False
        try:
            client = _client(url, options)
            client.open(read_server_info=False)
            needs_upgrade = options.start_tls and not client.server.ssl
            if needs_upgrade and not client.start_tls(read_server_info=False):
                raise IDPCommunicationError("StartTLS failed.")
            connection = Connection(client)
            if not (is_bound := connection.bind(options.bind_dn, password)):
                raise IDPCommunicationError("The service account or its password is refused.")
            yield connection
            return
        except IDPCommunicationError as error:
            if is_bound:
                raise
            problems.append(f"{url}: {error.message}")
        except (LDAPException, OSError, UnicodeError) as error:
            problems.append(f"{url}: {(client and client.last_error) or error}.")
            if is_bound:
                break
        finally:
            _close(client)
    raise IDPCommunicationError(f"The directory cannot be used. {' '.join(problems)}")


def is_filter(text: str) -> bool:
    """Whether it is a valid search filter."""
    parse: Any = parse_filter
    with suppress(LDAPException, AttributeError, TypeError, IndexError):
        is_balanced = text.count("(") == text.count(")") <= _MAX_CLAUSES
        return is_balanced and bool(parse(text, None, False, True, None, False))
    return False


class _Tls(ldap3.Tls):
    """Lets OpenSSL check the host name, and trusts the store's outbound authorities."""

    def __init__(self, host: str, options: LdapOptions) -> None:
        super().__init__()
        self._host, self._options = host, options

    def wrap_socket(self, connection: Any, do_handshake: bool = False) -> None:
        context = _context(self._options.ca_certificates, self._options.skip_verify)
        connection.socket = context.wrap_socket(connection.socket, server_hostname=self._host)


@lru_cache(maxsize=4)
def _context(authorities: str, skip_verify: bool) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    policy.add_authorities(context)
    if authorities:
        context.load_verify_locations(cadata=authorities)
    if skip_verify:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


def _client(url: str, options: LdapOptions) -> Any:
    parts = urlsplit(url)
    host = parts.hostname or ""
    server = ldap3.Server(
        host,
        parts.port,
        use_ssl=parts.scheme == "ldaps",
        tls=_Tls(host, options),
        get_info=ldap3.NONE,
        connect_timeout=TIMEOUT_S,
    )
    return ldap3.Connection(
        server,
        auto_referrals=False,
        auto_escape=False,
        check_names=False,
        read_only=True,
        receive_timeout=TIMEOUT_S,
    )


def _close(client: Any) -> None:
    if client is not None and (sock := client.socket) is not None:
        with suppress(LDAPException, OSError), sock:
            client.unbind()
