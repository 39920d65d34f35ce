"""MinIO's configuration of event targets and identity sources, from variables or from `mc`."""
