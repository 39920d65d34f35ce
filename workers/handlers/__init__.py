"""Job handlers by subject. Each job type has a module of its name in one of these packages."""
