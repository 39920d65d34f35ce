"""The PostgreSQL and Redis servers that a home runs itself."""
