"""A connection to a directory. It verifies certificates, follows no referral and only reads."""

from __future__ import annotations

import ssl
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from functools import lru_cache
from typing import Any, TypeVar
from urllib.parse import urlsplit

import ldap3
from ldap3.core import results
from ldap3.core.exceptions import LDAPException
from ldap3.operation.search import parse_filter

from objstore_core.base.errors import IDPCommunicationError
from objstore_core.base.io import deadline
from objstore_core.base.outbound import policy
from objstore_features.identity.options import LdapOptions

T = TypeVar("T")

TIMEOUT_S = 5
_PAGED_RESULTS = "1.2.840.113556.1.4.319"
_PAGE_SIZE, _MAX_PAGES = 100, 2000
# A server is not asked again once so many requests in a row have timed out or lost the connection.
_MAX_BREAKS = 3
_BROKEN = (LDAPException, OSError, UnicodeError)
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
        found = self._entries()
        if self._client.result["result"] == results.RESULT_SIZE_LIMIT_EXCEEDED and found:
            if 0 < first <= len(found):
                return found
            return self._paged(base, query, attributes, min(len(found), _PAGE_SIZE), first)
        self._expect(f"a search of {base}")
        return found

    def read(self, name: str, query: str, attributes: Sequence[str] = ()) -> list[Entry]:
        """The entry with this DN, if it exists and matches."""
        self._client.search(name, query, ldap3.BASE, attributes=list(attributes))
        self._expect(f"reading {name}", results.RESULT_NO_SUCH_OBJECT)
        return self._entries()

    def _paged(
        self, base: str, query: str, attributes: Sequence[str], size: int, first: int
    ) -> list[Entry]:
        """Only for a search that met the server's limit, since some servers refuse paging."""
        found, cookie = [], None
        for _ in range(_MAX_PAGES):
            self._client.search(
                base, query, attributes=list(attributes), paged_size=size, paged_cookie=cookie
            )
            self._expect(f"a search of {base}")
            found += self._entries()
            control = (self._client.result.get("controls") or {}).get(_PAGED_RESULTS)
            cookie = control and control["value"]["cookie"]
            if not cookie or 0 < first <= len(found):
                return found
        raise IDPCommunicationError(f"A search of {base} has more than {_MAX_PAGES} pages.")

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


class Servers:
    """A `Connection` that repeats a failed request at the next server, and then stays with it."""

    def __init__(self, options: LdapOptions, password: str) -> None:
        self._options, self._password = options, password
        self._urls = list(dict.fromkeys(options.servers))
        self._clients: dict[str, Any] = {}
        self._breaks = dict.fromkeys(self._urls, 0)
        self._errors: dict[str, str] = {}

    def bind(self, name: str, password: str) -> bool:
        """A wrong password is an answer, and is not tried at another server."""
        return self.request(lambda one: one.bind(name, password))

    def search(
        self, base: str, query: str, attributes: Sequence[str] = (), *, first: int = 0
    ) -> list[Entry]:
        """See `Connection.search`."""
        return self.request(lambda one: one.search(base, query, attributes, first=first))

    def read(self, name: str, query: str, attributes: Sequence[str] = ()) -> list[Entry]:
        """See `Connection.read`."""
        return self.request(lambda one: one.read(name, query, attributes))

    def request(self, send: Callable[[Connection], T]) -> T:
        """The first answer. `IDPCommunicationError` has each server's error."""
        for url in [one for one in self._urls if self._breaks[one] < _MAX_BREAKS]:
            try:
                answer = send(self._connection(url))
            except IDPCommunicationError as error:
                self._errors[url] = error.message
            except _BROKEN as error:
                client = self._clients.pop(url, None)
                self._errors[url] = f"{(client and client.last_error) or error}."
                self._breaks[url] += 1
                _close(client)
            else:
                self._breaks[url] = 0
                self._urls.insert(0, self._urls.pop(self._urls.index(url)))
                return answer
            deadline.progress()
        problems = " ".join(f"{url}: {error}" for url, error in self._errors.items())
        raise IDPCommunicationError(f"The directory cannot be used. {problems}")

    def close(self) -> None:
        """Close every connection."""
        for client in self._clients.values():
            _close(client)

    def _connection(self, url: str) -> Connection:
        if url in self._clients:
            return Connection(self._clients[url])
        # A server that does not get as far as accepting the service account has no second try.
        breaks, self._breaks[url] = self._breaks[url], _MAX_BREAKS
        client = self._clients[url] = _client(url, self._options)
        client.open(read_server_info=False)
        needs_upgrade = self._options.start_tls and not client.server.ssl
        if needs_upgrade and not client.start_tls(read_server_info=False):
            raise IDPCommunicationError("StartTLS failed.")
        connection = Connection(client)
        if not connection.bind(self._options.bind_dn, self._password):
            raise IDPCommunicationError("The service account or its password is refused.")
        self._breaks[url] = breaks
        return connection


@contextmanager
def connect(options: LdapOptions, password: str) -> Iterator[Servers]:
    """The directory's servers, of which one has accepted the service account."""
    with closing(Servers(options, password)) as servers:
        servers.request(lambda _: None)
        yield servers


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
