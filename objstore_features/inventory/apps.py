"""The Django application `objstore_inventory`."""

from django.apps import AppConfig


class InventoryConfig(AppConfig):
    name = "objstore_features.inventory"
    label = "objstore_inventory"
    verbose_name = "Inventory"
