"""The APIs and a store in the test's own process, and clients of them."""
