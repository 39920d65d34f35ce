requests:
  patch_event_target: {url: "https://app.example.com/hooks/storage"}
  post_event_target_trial: {kind: webhook, url: "https://app.example.com/hooks/storage"}
  post_remote_trial: {existing: eu, endpoint: "https://eu.example.com"}
  post_notification_trial: {existing: phone}
  post_minio_volume_convert: {end_way_back: true}
  post_notification_address_list: {name: phone, url: "ntfys://ntfy.example.com/my-store"}
  post_cdn_trial: {existing: edge, urls: ["https://edge-2.example.com"]}
  post_storage_class_trial: {backend: filesystem, option_changes: {location: /mnt/archive}}
  post_backup_trial: &directory {backend: filesystem, option_changes: {location: /mnt/backups}}
  put_backup_destination: *directory
  patch_backup_schedule: {interval_s: 43200, keep_s: 604800, keep_at_most: 15}

responses:
  ConnectionResult: {detail: "A test file was written, read back and deleted."}
  Dependent: {effect: The bucket photos will no longer send events here., bucket: photos}
  Dependents: {total: 1}
  UsableIntegrations: {targets: [thumbnails], remotes: [eu], tiers: [GLACIER], cdns: [edge]}
  RemoteBuckets: {buckets: [logs, photos]}
  StorageClassDetail: {name: GLACIER, backend: filesystem, public_options: {location: /mnt/archive}}
  Backup: {id: 20260301t031012z5be0c7, state: verified, stored_bytes: 5138022}
  BackupOverview: {state: ok, message: Backups are up to date., last_destination: /mnt/backups}
  BackupDestination: {backend: filesystem, description: /mnt/backups, origin: saved, public_options: {location: /mnt/backups}}
  BackupSchedule: {enabled: true, interval_s: 86400, keep_s: 259200, keep_at_most: 10}
