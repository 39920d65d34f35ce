"""Code that several job handlers share."""
