"""Remote stores: registering them, claiming their buckets, and calling them."""
