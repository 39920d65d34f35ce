"""Management commands of the activity history."""
