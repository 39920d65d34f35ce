"""Groups the files of a real store by kind, and fails on a file of no known kind."""

import re
from collections import Counter, defaultdict

DRIVE = r"(?:objstore-drive|drives/node-\d+/drive-\d+)"
# The first pattern that matches the end of a path gives its kind.
PATTERNS = {
    "journal:changes": rf"{DRIVE}/journal/.*\.jrn",
    "journal:snapshot": rf"{DRIVE}/journal/.*\.snap",
    "backup:{}": rf"{DRIVE}/backups/(base|wal|info|pass|history)-.*",
    "drive:{}": rf"{DRIVE}/(objstore\.json|objstore\.keys|history\.json|location\.json|lock)",
    "drive:spare-identity": rf"{DRIVE}/objstore\.json\.spare",
    "drive:trash": rf"{DRIVE}/trash(?:/.*|\.purged)",
    "keys:{}": r"keys/(master\.key|node\.key|django\.key|on-drives\.json)",
    "home:{}": r"(drives/one-drive|one-drive|drives|location|credentials|objstore-server"
    r"|backup-destination)\.json",
    "home:log": r"logs/[^/]+",
    "run:{}": r"run/(metrics|roles|ballast|runner\.lock|durability\.txt)(?:/.*)?",
    "run:address": r"run/\w+-address\.json",
    "run:notice": r"run/\w+\.notice",
    "wal:segment": r"postgresql/pg_wal/[0-9A-F]{24}",
    "commit-log:pg_xact": r"postgresql/pg_xact/\w+",
    "control:pg_control": r"postgresql/global/pg_control",
    "server:{}": r"postgresql/(PG_VERSION|postgresql\.conf|postgresql\.auto\.conf|pg_hba\.conf"
    r"|pg_ident\.conf|postmaster\.opts|pg_stat|pg_multixact|pg_subtrans|pg_replslot|pg_logical"
    r"|global/pg_filenode\.map|global/pg_internal\.init)(?:/.*)?",
    "server:template": r"postgresql/base/[14]/.*",
    "server:postgres-database": r"postgresql/base/5/.*",
    "server:database/{}": r"postgresql/base/\d+/(PG_VERSION|pg_filenode\.map|pg_internal\.init)",
    "server:fork{}": r"postgresql/(?:base/\d+|global)/\d+(_fsm|_vm)",
}
CATALOGS = (
    "pg_class", "pg_attribute", "pg_index", "pg_proc", "pg_trigger", "pg_type", "pg_authid",
    "pg_database", "pg_namespace", "pg_constraint",
)  # fmt: skip
_RELATIONS = """
SELECT pg_relation_filepath(c.oid), c.relkind, t.relkind = 't', c.oid < 16384,
       coalesce(pg_partition_root(c.oid), c.oid)::regclass::text, t.oid::regclass::text
  FROM pg_class c LEFT JOIN pg_index ON indexrelid = c.oid
  JOIN pg_class t ON t.oid = coalesce(indrelid, c.oid)
 WHERE pg_relation_filepath(c.oid) IS NOT NULL
"""
_SEGMENTS = """
SELECT replace(id::text, '-', '') || '.' || epoch, CASE
       WHEN stored_size IS NOT NULL THEN 'compressed'
       WHEN layout = 'coded' THEN 'coded' ELSE 'pack' END
  FROM segment s WHERE EXISTS (SELECT FROM extent WHERE segment_id = s.id)
"""


def ask_database(store):
    """The kinds that only the running database knows: of its own files, and of shards."""
    known = {name: f"shard:{kind}" for name, kind in store.sql(_SEGMENTS)}
    for path, kind, is_toast, is_catalog, name, table in store.sql(_RELATIONS):
        group = "index" if kind == "i" else "table"
        if not store.sql(f"SELECT 1 FROM {table} LIMIT 1"):
            group, name = "catalog" if is_catalog else group, "(empty)"
        elif is_catalog:
            group, name = "catalog", name if name in CATALOGS else f"(other {group})"
        elif is_toast:
            name = "(toast)"
        elif kind == "S":
            group, name = "sequence", "(serial)" if name.endswith("_id_seq") else name
        elif kind == "i":
            name = f"{table}/{name}"
        known[path] = f"{group}:{name}"
    return known


def walk(root, known):
    """The files below `root` by kind, as relative paths."""
    found = defaultdict(list)
    for file in sorted(one for one in root.rglob("*") if one.is_file()):
        found[kind_of(str(file.relative_to(root)), known)].append(file.relative_to(root))
    assert None not in found, f"The sweep does not know these files: {found[None]}"
    return dict(found)


def index_rounds(files):
    """Indexes are repaired one by one, so one cell takes an index of each table."""
    rounds, taken = defaultdict(list), Counter()
    for kind in sorted(one for one in files if one.startswith("index:")):
        taken[table := kind.partition("/")[0]] += 1
        rounds[f"indexes:{taken[table]:02}"].append(files[kind][0])
    return rounds


def kind_of(path, known):
    if match := re.search(rf"{DRIVE}/shards/../../(\w+\.\d+)\.\d+$", path):
        return known.get(match[1], "shard:garbage")
    for kind, pattern in PATTERNS.items():
        if match := re.search(rf"/(?:{pattern})$", path):
            return kind.format(*match.groups())
    return known.get(path.partition("/postgresql/")[2])
