"""The types of the schema, with their resolvers."""
