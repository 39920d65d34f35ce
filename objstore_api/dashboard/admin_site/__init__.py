"""The parts of the Django admin that make changes through the services."""
