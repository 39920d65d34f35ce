"""How the cost of routine work changes with the number of versions."""
