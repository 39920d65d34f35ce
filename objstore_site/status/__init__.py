"""`objstore status`: a one-screen answer to whether the store is running and healthy."""
