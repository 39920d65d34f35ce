"""What background jobs do to segments: encode, repair, collect garbage and verify."""
