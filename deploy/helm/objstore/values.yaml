# Build it from the Dockerfile and push it to your registry.
image: ""
imagePullSecrets: []
# Existing secrets; see deploy/README.md.
secrets:
  environment: objstore-environment
  keys: objstore-keys
# Further OBJSTORE_* variables for every process.
settings:
  OBJSTORE_S3_WORKERS: "2"
# Buckets, users and keys, applied at each install and upgrade; see docs/apply.md.
# Give the file's content here, or use `--set-file apply=store.yaml`.
apply: null
#   buckets:
#     uploads: {versioning: true}

# Each node runs on its own machine and is its own zone. Drain one before lowering `replicas`.
nodes:
  replicas: 3
  drives: 4
  driveSize: 100Gi
  storageClassName: null
  resources: {requests: {cpu: 500m, memory: 512Mi}}

# How many pods of each role a voluntary disruption, such as a drained machine, may take at once.
# Nodes always go one at a time.
disruptionBudget: {enabled: true, maxUnavailable: 1}
# Whether the pods of a role run on different machines: preferred, required or none.
# With `required`, a role needs one machine more than it has pods, for upgrades.
antiAffinity: preferred

# A role can override `disruptionBudget` and `antiAffinity`.
# A role has either `replicas` or `autoscaling`. Allow for its maximum in max_connections.
roles:
  gateway:
    args: [gateway]
    port: 9000
    autoscaling: {min: 2, max: 10, cpuPercent: 70}
    resources: {requests: {cpu: "2", memory: 1Gi}}
  # swift:
  #   args: [swift, --swift-port, "8080"]
  #   port: 8080
  #   replicas: 2
  # sftp:
  #   args: [sftp, --sftp-port, "8022"]
  #   port: 8022
  #   replicas: 2
  # cell:
  #   args: [cell]
  #   port: 9007
  #   replicas: 2
  worker:
    args: [worker, --pool, storage]
    autoscaling: {min: 2, max: 10, cpuPercent: 70}
    resources: {requests: {cpu: "1", memory: 1Gi}}
  external:
    args: [worker, --pool, external]
    replicas: 2
    resources: {requests: {cpu: 500m, memory: 1Gi}}
  journal:
    args: [worker, --queues, journal, --concurrency, "2"]
    replicas: 2
  console:
    args: [console]
    port: 9001
    replicas: 1
  dispatcher:
    args: [dispatcher]
    replicas: 2
  beat:
    args: [beat]
    replicas: 2
