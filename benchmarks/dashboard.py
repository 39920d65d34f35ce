"""`python -m benchmarks.dashboard`: dashboard pages as objects and buckets grow tenfold.

Fills one bucket of a temporary store by SQL. Exits with 1 if a ratio exceeds 2.
"""

from __future__ import annotations

import argparse
import json
import sys
import time
from pathlib import Path
from statistics import median

import psycopg
import requests

from benchmarks import listing_fill
from benchmarks.own_store import own_store, wait_until_idle
from benchmarks.s3 import table_row
from benchmarks.search import FILL, MAX_RATIO

# The path below /ui/, and text that the page must contain.
PAGES = {
    "overview": ("", "Overview"),
    "buckets": ("buckets/", "bucket-00001"),
    "folders": ("buckets/search/", 'name="folder"'),
    "objects": ("buckets/search/?prefix=c4/", "rare-1"),
    "versions": ("buckets/search/?prefix=c4/&versions=1", "rare-1"),
    "earlier time": ("buckets/search/?prefix=c4/&at=2021-01-01", "rare-1"),
    "search": ("buckets/search/?name=rare", "rare-20"),
    "object": ("buckets/search/object/?key=note", "A real object"),
    "shards": ("buckets/search/object/shards/?key=note", "Drive"),
    "settings": ("buckets/search/settings/", "Keep versions"),
    "jobs": ("jobs/", "Jobs"),
    "cluster": ("cluster/", "Cluster"),
    "access": ("access/", "Access"),
}


def _log_in(url: str, home: Path) -> requests.Session:
    saved, session = json.loads((home / "credentials.json").read_text()), requests.Session()
    login = {"username": saved["admin_user"], "password": saved["admin_password"]}
    headers = {"X-CSRFToken": session.get(f"{url}/api/v1/session").json()["csrf_token"]}
    session.post(f"{url}/api/v1/session", json=login, headers=headers).raise_for_status()
    return session


def _median_ms(session: requests.Session, url: str, repeat: int) -> dict[str, float]:
    samples: dict[str, list[float]] = {title: [] for title in PAGES}
    for _ in range(repeat):
        for title, (path, expected) in PAGES.items():
            began = time.perf_counter()
            response = session.get(f"{url}/ui/{path}", timeout=60)
            samples[title].append((time.perf_counter() - began) * 1000)
            if not response.ok or expected not in response.text:
                raise SystemExit(f"{title}: unexpected page (status {response.status_code})")
    return {title: median(times) for title, times in samples.items()}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--keys", type=int, default=1_000_000, help="pages are full from 300000")
    parser.add_argument("--buckets", type=int, default=1000, help="pages are full from 500")
    parser.add_argument("--repeat", type=int, default=21, help="requests per median")
    options = parser.parse_args()
    if options.keys < 200 or options.buckets < 20 or options.repeat < 1:
        parser.error("--keys must be at least 200, --buckets 20 and --repeat 1")
    tenth, rounds = options.keys // 10, []
    stages = (
        ((1, tenth), range(1, options.buckets // 10)),
        ((tenth + 1, options.keys), range(options.buckets // 10, options.buckets)),
    )
    with own_store() as store, psycopg.connect(store.database_url, autocommit=True) as database:
        url, api = store.console()
        api.put(f"{url}/buckets/search").raise_for_status()
        api.put(f"{url}/buckets/search/versioning", json={"enabled": True}).raise_for_status()
        api.put(f"{url}/buckets/search/objects/note", data=b"A real object").raise_for_status()
        session = _log_in(url, store.home)
        for keys, buckets in stages:
            for number in buckets:
                api.put(f"{url}/buckets/bucket-{number:05}").raise_for_status()
            with listing_fill.unvacuumed(database):
                database.execute(FILL, keys)
                listing_fill.rest(database)
            wait_until_idle(store.home)
            rounds.append(_median_ms(session, url, options.repeat))
    small, large = rounds
    print(table_row(["page", f"ms at {tenth:,}", f"ms at {options.keys:,}", "ratio"]))
    print(table_row(["---"] * 4))
    for title in PAGES:
        figures = (small[title], large[title], large[title] / small[title])
        print(table_row([title, *(f"{figure:.2f}" for figure in figures)]))
    return int(any(large[title] > MAX_RATIO * small[title] for title in PAGES))


if __name__ == "__main__":
    sys.exit(main())
