"""Apache Iceberg's REST catalog protocol."""
