"""The OpenStack Swift API, on a port of its own. Only the `swift` role imports it."""
