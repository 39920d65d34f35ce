"""Removed and renamed constants with their released values, by the module that offers them."""

from typing import Literal

# objects.recent
TURN_S = 15.0

# objstore_api.s3.operations
Body = Literal["none", "xml", "payload"]

# objstore_api.s3.shapes.tagging
OBJECT_TAGS = 10
BUCKET_TAGS = 50
KEY_LENGTH = 128
VALUE_LENGTH = 256

# objstore_features.backup.schedule
RETRY_S = 300.0
MAX_RETRY_S = 3600.0

# objstore_features.replication.peers.remotes
IDLE_S = 30

# objstore_site.embedded.postgres
PREDECESSOR = ('" already exists', "pre-existing shared memory block")

# storage_nodes.journal.rebuild.tables
OF_KEYS = ("put", "marker", "complete", "delete", "amend", "upload", "part", "abort", "forget")
OF_ROWS = ("configuration", "place", "segment", "audit")

# workers.handlers.integrity.anti_entropy
PAGE = 50_000

# workers.runtime.beat
QUEUE = """
SELECT name FROM unnest(%(names)s::text[], %(every_s)s::integer[]) f(name, every_s)
WHERE CASE WHEN slot_is_worth_it(name) THEN queue_slot(name, every_s) END
"""
