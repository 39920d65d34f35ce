"""Other deployments and S3 servers: replicating to them, and importing from them."""
