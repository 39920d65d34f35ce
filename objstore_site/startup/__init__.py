"""A start gathers facts (`gathering`), decides (`planning`) and acts (`execution`)."""
