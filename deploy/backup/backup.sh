#!/usr/bin/env bash
# Back up the database, prove that the backup restores, then expire old ones.
# Run as PostgreSQL's user, with its programs on PATH and PGHOST set to its socket directory.
set -euo pipefail
export PGBACKREST_STANZA=objstore PGDATABASE=objstore

is_standby=$(psql -XAtc 'SELECT pg_is_in_recovery()')
[ "$is_standby" = f ] || exit 0

pgbackrest stanza-create
pgbackrest backup --type=full

scratch=$(mktemp -d)
trap 'pg_ctl -s -D "$scratch/data" -m immediate stop || true; rm -rf "$scratch"' EXIT
# Without archiving, so that the copy cannot add a timeline to the repository.
pgbackrest restore --pg1-path="$scratch/data" --type=immediate --target-action=promote --archive-mode=off
options="-k $scratch -c listen_addresses= -c synchronous_standby_names= -c shared_buffers=128MB"
pg_ctl -s -D "$scratch/data" -t 3600 -o "$options" start
export PGHOST=$scratch
while :; do
    is_recovering=$(psql -XAtc 'SELECT pg_is_in_recovery()')
    [ "$is_recovering" = t ] || break
    sleep 1
done
pg_amcheck --install-missing --heapallindexed
psql -XAtc "SELECT 'Verified a backup of ' || count(*) || ' versions.' FROM version"

pgbackrest expire
