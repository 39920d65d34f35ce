site_name: objstore
site_description: A self-hosted, distributed, S3-compatible object store
site_dir: build/docs
docs_dir: build/manual  # Written by docs/theme/stage.py.

theme:
  variant: classic
  font: false  # The site loads nothing from other hosts.
  icon: {logo: material/database}
  features: [content.code.copy, navigation.footer, search.highlight]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: {icon: material/weather-night, name: Switch to dark mode}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: {icon: material/weather-sunny, name: Switch to light mode}
extra_css: [theme/manual.css]

markdown_extensions:
  - pymdownx.highlight: {pygments_lang_class: true}
  - pymdownx.superfences
  - toc:
      permalink: true
      toc_depth: 3
      # The same anchors as GitHub's.
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}

nav:
  - Home: index.md
  - getting-started.md
  - concepts.md
  - dashboard.md
  - Comparison: comparison.md
  - non-goals.md
  - Set up:
      - sizing.md
      - durability.md
      - damage.md
      - idle.md
      - space.md
      - memory.md
      - how-to/small-host.md
      - how-to/one-disk.md
      - apply.md
      - how-to/cluster.md
      - how-to/high-availability.md
      - how-to/tls.md
      - how-to/database.md
      - how-to/own-servers.md
      - namespace.md
      - namespace-failover.md
      - repository/deploy/README.md
  - Move from MinIO:
      - how-to/coming-from-minio.md
      - how-to/minio-volume.md
      - how-to/import.md
      - minio-server.md
      - minio-admin.md
  - Build applications:
      - clients.md
      - analytics.md
      - rest-api.md
      - object-operations.md
      - events.md
      - brokers.md
      - select.md
      - iceberg.md
      - graphql.md
      - swift.md
      - sftp.md
      - websites.md
      - cdn.md
      - A Django example: repository/examples/django_media/README.md
      - A Node.js example: repository/examples/node/README.md
  - Manage data:
      - lifecycle.md
      - tiers.md
      - intelligent-tiering.md
      - replication.md
      - inventory.md
      - limits.md
  - Secure:
      - security.md
      - access-control.md
      - iam.md
      - company-logins.md
      - encryption.md
      - object-lock.md
      - mfa.md
      - access-logs.md
      - audit.md
      - Report a vulnerability: repository/SECURITY.md
  - Operate:
      - how-to/notifications.md
      - monitoring.md
      - how-to/drives.md
      - how-to/default-policy.md
      - compression.md
      - how-to/maintenance.md
      - how-to/lost-objects.md
      - how-to/keys.md
      - how-to/backups.md
      - how-to/copy-and-move.md
      - how-to/recovery.md
      - how-to/failover.md
      - upgrading.md
      - troubleshooting.md
  - Reference:
      - commands.md
      - configuration.md
      - problems.md
      - python-api.md
      - outbound.md
      - server-upgrades.md
      - s3-compatibility.md
      - performance.md
      - resources.md
      - repository/CHANGELOG.md
  - Develop:
      - repository/CONTRIBUTING.md
      - repository/ARCHITECTURE.md
      - adr/README.md
      - testing.md
      - release-check.md
      - change-feed.md
      - Formats:
          - Overview: formats/README.md
          - formats/shard-file.md
          - formats/pack-segment.md
          - formats/compressed-segment.md
          - formats/journal.md
          - formats/encryption.md
          - formats/keys.md
          - formats/server-home.md
          - formats/backup.md
          - formats/audit.md
          - formats/remote-tier.md
          - formats/owner.md
          - formats/minio-volume.md
          - formats/notifications.md
          - formats/swift.md
          - formats/iceberg.md
          - formats/node-protocol.md
          - formats/cluster.md
          - formats/replication.md
          - formats/namespace.md
