# Start Patroni with `python -m objstore_site.failover.patroni_main patroni FILE`.
# Plain Patroni can promote a standby that lacks acknowledged commits.
scope: objstore
name: ${NAME}
etcd3:
  host: 127.0.0.1:2379
restapi:
  listen: ${ADDRESS}:8008
  connect_address: ${ADDRESS}:8008
  authentication: {username: patroni, password: "${PASSWORD}"}
bootstrap:
  dcs:
    # The shortest lease that Patroni allows. It bounds the failover from a host that is cut off.
    ttl: 20
    loop_wait: 1
    retry_timeout: 5
    # After a crash, promote a standby instead of waiting for recovery.
    primary_start_timeout: 0
    # A commit waits for either standby, and never for none.
    synchronous_mode: quorum
    synchronous_mode_strict: true
    # After a failed rewind, a copy of an earlier timeline can have the highest LSN.
    check_timeline: true
    # The quorum already decides who has every commit. The default of 1 MB could rule out both.
    maximum_lag_on_failover: 1073741824
    # Patroni drops the slots that it does not know. This one keeps WAL for objstore's backups.
    slots: {objstore_backup: {type: physical}}
    postgresql:
      use_pg_rewind: true
      parameters:
        max_connections: 600
        wal_keep_size: 1GB
        max_slot_wal_keep_size: 4GB
        # The sessions of a host that is cut off hold locks until they end.
        tcp_keepalives_idle: 4
        tcp_keepalives_interval: 2
        tcp_keepalives_count: 3
        tcp_user_timeout: 10000
        wal_receiver_timeout: 10s
  initdb: [{encoding: UTF8}, {locale: C}, data-checksums]
postgresql:
  listen: ${ADDRESS}:5432
  connect_address: ${ADDRESS}:5432
  bin_dir: ${POSTGRES_BIN}
  data_dir: ${DATA}/postgresql
  pgpass: ${DATA}/pgpass
  # With a slot, a clone's stream of WAL could confirm commits as if it were a standby.
  basebackup: [no-slot]
  authentication:
    superuser: {username: postgres, password: "${PASSWORD}"}
    replication: {username: replicator, password: "${PASSWORD}"}
  parameters:
    unix_socket_directories: ${DATA}
  pg_hba:
    - local all all peer
    - host all all all scram-sha-256
    - host replication replicator,objstore all scram-sha-256
