"""Object lock: retention and legal holds. The database enforces them (sql/guards.sql)."""
