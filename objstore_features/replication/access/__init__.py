"""Who a replication or import acts as, and what it may read and write."""
