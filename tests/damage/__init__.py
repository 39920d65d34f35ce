"""The damage sweep: one damaged file at a time, for every kind of file that a store has."""
