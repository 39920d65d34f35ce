"""The directory of identities and bucket names, and the copies that other cells keep."""
