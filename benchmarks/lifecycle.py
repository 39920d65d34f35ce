"""`python -m benchmarks.lifecycle`: expiry against DeleteObjects, and passes with nothing due.

Buckets are filled with empty objects by SQL. The job's handler runs in this process.
"""

import os
import statistics
import time

import django
import psycopg

from benchmarks.own_store import own_store
from core import config
from tests.s3.accounts import patient_client

EXPIRED = 20_000
# Half of the keys are under logs/ and up to 20 days old; the others are up to 100 days old.
FILL = """
INSERT INTO version (id, bucket_id, key, rank, is_latest, is_marker, is_null, size, etag, headers,
                     metadata, tags, storage_class, storage_policy, lock_hold, last_modified)
SELECT gen_random_uuid(), b.id, (ARRAY['logs/', 'data/'])[mod(n, 2) + 1] || lpad(n::text, 8, '0'),
       -n, true, false, true, 0, '', '{}', '{}', '{}', 'STANDARD', b.storage_policy, false,
       now() - make_interval(days => 2 + mod(n / 2, 18 + 80 * mod(n, 2)))
  FROM bucket b, generate_series(%s::integer, %s) n WHERE b.name = %s
"""


def one_pass() -> tuple[float, int]:
    """Seconds, and versions expired."""
    from workers.handlers.versions.lifecycle import lifecycle

    began = time.monotonic()
    *_, last = lifecycle("", None, None)
    return time.monotonic() - began, last.done


def main() -> None:
    with own_store() as store, psycopg.connect(store.database_url, autocommit=True) as database:
        os.environ["DJANGO_SETTINGS_MODULE"] = "objstore_site.settings"
        config.install(
            config.Config.from_env({**store.environment(), "DATABASE_URL": store.database_url})
        )
        django.setup()
        store.manage("jobs", "pause", "--family", "lifecycle")
        s3 = patient_client(store)
        s3.create_bucket(Bucket="bench")

        def set_rules(days_by_prefix: dict[str, int]) -> None:
            rules = [
                {"Status": "Enabled", "Prefix": prefix, "Expiration": {"Days": days}}
                for prefix, days in days_by_prefix.items()
            ]
            s3.put_bucket_lifecycle_configuration(
                Bucket="bench", LifecycleConfiguration={"Rules": rules}
            )

        def fill(first: int, last: int) -> None:
            database.execute(FILL, (first, last, "bench"))
            database.execute("VACUUM ANALYZE version")

        set_rules({"": 1})
        for _ in range(3):
            fill(1, EXPIRED)
            keys = [{"Key": key} for (key,) in database.execute("SELECT key FROM version")]
            began = time.monotonic()
            for first in range(0, EXPIRED, 1000):
                s3.delete_objects(
                    Bucket="bench", Delete={"Objects": keys[first : first + 1000], "Quiet": True}
                )
            deleting_s = time.monotonic() - began
            fill(1, EXPIRED)
            expiring_s, expired = one_pass()
            assert expired == EXPIRED
            print(
                f"Expiry: {EXPIRED / expiring_s:,.0f}/s, {deleting_s / expiring_s:.2f} x"
                " DeleteObjects"
            )
        set_rules({"": 365, "logs/": 30})
        for first, last in ((1, 100_000), (100_001, 1_000_000)):
            fill(first, last)
            seconds = statistics.median(one_pass()[0] for _ in range(9))
            print(f"Nothing due among {last:,} objects: {seconds * 1000:.0f} ms")


if __name__ == "__main__":
    main()
