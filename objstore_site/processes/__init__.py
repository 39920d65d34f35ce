"""Server processes and the checks that run before they start."""
