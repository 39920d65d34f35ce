"""CDNs in front of buckets: what they may cache, signed edge URLs, and purges."""
