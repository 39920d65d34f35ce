# A highly available cluster of four hosts behind a load balancer. See ../README.md.
name: objstore-cluster

x-host: &host
  image: objstore
  pull_policy: never
  command: server http://objstore{1...4}/data{1...2}
  restart: unless-stopped
  # When all hosts stop together, the last may wait for its worker, the journal and Patroni in turn.
  stop_grace_period: 180s
  # PostgreSQL's parallel queries can exhaust the default of 64 MB.
  shm_size: 1gb
  environment:
    MINIO_ROOT_USER: ${MINIO_ROOT_USER:-admin}
    MINIO_ROOT_PASSWORD: ${MINIO_ROOT_PASSWORD:?choose a password of at least 12 characters}
  healthcheck:
    test: ["CMD", "curl", "-fsS", "--noproxy", "127.0.0.1", "--max-time", "5", "http://127.0.0.1:9000/ready"]
    interval: 5s
    start_period: 5m

services:
  objstore1:
    <<: *host
    hostname: objstore1
    volumes: ["host1-data1:/data1", "host1-data2:/data2"]

  objstore2:
    <<: *host
    hostname: objstore2
    volumes: ["host2-data1:/data1", "host2-data2:/data2"]

  objstore3:
    <<: *host
    hostname: objstore3
    volumes: ["host3-data1:/data1", "host3-data2:/data2"]

  objstore4:
    <<: *host
    hostname: objstore4
    volumes: ["host4-data1:/data1", "host4-data2:/data2"]

  balancer:
    image: haproxy:lts
    restart: unless-stopped
    configs: [{source: haproxy, target: /usr/local/etc/haproxy/haproxy.cfg}]
    ports:
      - 127.0.0.1:9000:9000
      - 127.0.0.1:9001:9001

configs:
  haproxy:
    file: haproxy.cfg

volumes:
  host1-data1:
  host1-data2:
  host2-data1:
  host2-data2:
  host3-data1:
  host3-data2:
  host4-data1:
  host4-data2:
