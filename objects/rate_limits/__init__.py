"""Rate limits: token buckets shared through Redis, and a limit that adapts to overload."""
