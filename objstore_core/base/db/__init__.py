"""PostgreSQL without Django: connection parameters, pools, prepared statements and batching."""
