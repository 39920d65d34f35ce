"""Settings, errors, I/O and other basics that need no framework."""
