"""GET, HEAD and POST of an account."""

from __future__ import annotations

from objects.services.containers import accounts
from objects.services.containers.accounts import ContainerEntry
from objects.services.containers.containers import ListQuery
from objects.store import Store
from objstore_api.swift import listings
from objstore_api.swift.capabilities import STORAGE_POLICY
from objstore_api.swift.request import Request
from objstore_api.swift.response import Response, timestamp


async def get(request: Request, store: Store) -> Response:
    query = listings.parse_query(request)
    account = await accounts.get(store, request.who, request.tenant_id)
    entries = account.containers
    headers = {
        "x-account-container-count": str(len(entries)),
        "x-account-object-count": str(sum(one.objects for one in entries)),
        "x-account-bytes-used": str(sum(one.size_bytes for one in entries)),
        "x-timestamp": timestamp(account.created),
        "accept-ranges": "bytes",
        **{f"x-account-meta-{name}": value for name, value in account.metadata.items()},
    }
    return listings.render(request, headers, _page(entries, query))


async def post(request: Request, store: Store) -> Response:
    await accounts.update(store, request.who, request.tenant_id, request.metadata("account"))
    return Response(204)


def _page(entries: list[ContainerEntry], query: ListQuery) -> list[listings.Item]:
    """A tenant has a bounded number of buckets, so they are filtered in memory."""
    prefix, delimiter = query.prefix or "", query.delimiter
    after, before = query.marker, query.end_marker
    if query.reverse:
        after, before = before, after
    items: dict[str, listings.Item] = {}
    for entry in reversed(entries) if query.reverse else entries:
        name = entry.name
        if not name.startswith(prefix) or name <= after or (before and name >= before):
            continue
        if delimiter and (end := name.find(delimiter, len(prefix))) >= 0:
            if (common := name[: end + len(delimiter)]) != after:
                items[common] = {"subdir": common}
            continue
        items[name] = {
            "name": name,
            "count": entry.objects,
            "bytes": entry.size_bytes,
            "last_modified": listings.listed_time(entry.last_modified.replace(microsecond=0)),
            "storage_policy": STORAGE_POLICY,
        }
    return list(items.values())[: query.limit]
