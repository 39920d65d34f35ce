"""Django storage classes, adjusted to what a remote tier needs from them."""
