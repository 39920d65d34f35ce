name: ${NAME}
data-dir: ${DATA}/etcd
listen-peer-urls: http://${ADDRESS}:2380
initial-advertise-peer-urls: http://${ADDRESS}:2380
# Only this host's Patroni is a client.
listen-client-urls: http://127.0.0.1:2379
advertise-client-urls: http://127.0.0.1:2379
initial-cluster: host1=http://${HOST1}:2380,host2=http://${HOST2}:2380,host3=http://${HOST3}:2380
initial-cluster-token: objstore
# A host that comes back must not force an election, which would extend every lease.
pre-vote: true
auto-compaction-retention: "1"
enable-grpc-gateway: true
