"""IAM and STS services, shared by the query APIs, REST and the commands."""
