"""MinIO's users, groups, policies and service accounts, mapped onto IAM."""
