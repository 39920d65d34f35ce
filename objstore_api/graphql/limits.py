"""The fixed limits of a request, and the costs that fields declare."""

from __future__ import annotations

from objstore_api.rest.pagination import MAX_LIMIT

MAX_QUERY_CHARACTERS = 32_768
MAX_TOKENS = 2000
# Of fields. The introspection query of common tools has 15 levels.
MAX_DEPTH = 20
MAX_ERRORS = 20
MAX_RESPONSE_BYTES = 16 << 20
DEFAULT_PAGE = 100
MAX_PAGE = MAX_LIMIT
TOO_DEEP = f"A query has at most {MAX_DEPTH} levels."

# The `metadata` of a field. Any other field costs 1.
COST = "cost"
# A value of up to a few kilobytes.
LARGE = {COST: 5}
# One call of a service.
CALL = {COST: 100}
# A call that may read many rows or bytes.
SLOW_CALL = {COST: 1000}
# For every 100 characters of arguments. One large variable can be passed to many fields.
ARGUMENTS_COST = 5
