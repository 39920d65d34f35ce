"""Management commands of inventory reports."""
