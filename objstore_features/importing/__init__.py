"""Moving in from another store: objects, bucket settings, and the final comparison."""
