# Fixed settings for one disk and 1 GiB. A store sizes itself without them; see docs/how-to/small-host.md.
database:
  shared_buffers: 32MiB
  listing_connections: 1
s3:
  workers: 1
  inflight: 16
console:
  threads: 2
coding:
  segment_size: 16MiB
packing:
  memory_budget: 48MiB
caches:
  identities: 1000
  bodies: 8MiB
jobs:
  workers: 1
  external_threads: 4
select:
  processes: 1
  memory_bytes: 256MiB
