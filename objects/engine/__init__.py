"""Reading and changing versions and buckets, for services and jobs. It authorizes nothing."""
