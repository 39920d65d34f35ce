"""Features that build on objects and buckets, and that every API shares."""
