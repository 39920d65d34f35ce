"""The GraphQL API. Its fields call REST resources in process, and so reach only services."""
