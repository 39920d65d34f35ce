"""What programs written for MinIO need, tried with mc and minio-py."""
