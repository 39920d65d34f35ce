"""The rules of Iceberg's specifications, applied to plain JSON so that unknown fields survive."""
