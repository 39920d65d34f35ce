"""`python -m benchmarks.search`: REST listing and search as a bucket grows tenfold.

Fills one bucket of a temporary store by SQL. Each search matches the same 20 objects at both
sizes. Exits with 1 if a ratio exceeds 2.
"""

from __future__ import annotations

import argparse
import json
import sys
import time
from statistics import median
from typing import Any
from urllib.request import Request, urlopen

import psycopg

from benchmarks import listing_fill
from benchmarks.own_store import own_store
from benchmarks.s3 import table_row

MAX_RATIO = 2
MATCHES = 20
REQUESTS = {
    "list page of 1,000": "objects?limit=1000&prefix=8",
    "name": "search?name=rare",
    "size": "search?min_size=1000000",
    "date": "search?modified_before=2020-01-01T00:00:20Z",
    "type": "search?content_type=video/*",
    "tag": "search?tag=project=rare",
    "metadata": "search?metadata=author=rare",
}
FILL = f"""
INSERT INTO version (id, bucket_id, key, rank, is_latest, is_marker, is_null, size, etag, headers,
                     metadata, tags, storage_class, storage_policy, lock_hold, last_modified)
SELECT gen_random_uuid(), (SELECT id FROM bucket WHERE name = 'search'),
       left(md5(n::text), 2) || '/' || word || '-' || n, -nextval('version_seq'), true, false,
       false, CASE WHEN rare THEN 1000000 ELSE mod(n, 100000) END, md5(n::text),
       jsonb_build_object('content-type', CASE WHEN rare THEN 'video/mp4' ELSE 'image/png' END),
       jsonb_build_object('author', word), jsonb_build_object('project', word),
       'STANDARD', 'ec-6-3', false, timestamptz '2020-01-01Z' + n * interval '1 second'
FROM generate_series(%s::int, %s::int) n,
     LATERAL (SELECT n <= {MATCHES} AS rare) r,
     LATERAL (SELECT CASE WHEN rare THEN 'rare' ELSE 'w' || mod(n, 50) END AS word) w
"""


def _send(credentials: dict[str, str], path: str, method: str = "GET") -> Any:
    url = f"{credentials['console']}/api/v1/buckets/search/{path}"
    headers = {"Authorization": f"Bearer {credentials['api_token']}"}
    with urlopen(Request(url, headers=headers, method=method), timeout=60) as response:
        return json.load(response)


def _median_ms(credentials: dict[str, str], repeat: int) -> dict[str, float]:
    samples: dict[str, list[float]] = {title: [] for title in REQUESTS}
    for _ in range(repeat):
        for title, path in REQUESTS.items():
            began = time.perf_counter()
            count = len(_send(credentials, path)["results"])
            samples[title].append((time.perf_counter() - began) * 1000)
            if count != (MATCHES if path.startswith("search") else 1000):
                raise SystemExit(f"{title}: unexpected number of results: {count}")
    return {title: median(times) for title, times in samples.items()}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--keys", type=int, default=1_000_000)
    parser.add_argument("--repeat", type=int, default=41, help="requests per median")
    options = parser.parse_args()
    if options.keys < 200_000 or options.repeat < 1:
        parser.error("--keys must be at least 200000 and --repeat at least 1")
    tenth, rounds = options.keys // 10, []
    with own_store() as store, psycopg.connect(store.database_url, autocommit=True) as database:
        credentials = json.loads((store.home / "credentials.json").read_text())
        credentials["console"] = store.wait_for_console()
        _send(credentials, "", "PUT")
        for span in ((1, tenth), (tenth + 1, options.keys)):
            with listing_fill.unvacuumed(database):
                database.execute(FILL, span)
                listing_fill.rest(database)
            rounds.append(_median_ms(credentials, options.repeat))
    small, large = rounds
    print(table_row(["request", f"ms at {tenth:,}", f"ms at {options.keys:,}", "ratio"]))
    print(table_row(["---"] * 4))
    for title in REQUESTS:
        figures = (small[title], large[title], large[title] / small[title])
        print(table_row([title, *(f"{figure:.2f}" for figure in figures)]))
    return int(any(large[title] > MAX_RATIO * small[title] for title in REQUESTS))


if __name__ == "__main__":
    sys.exit(main())
