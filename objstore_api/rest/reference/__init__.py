"""The OpenAPI document as it is served: its sections, its examples and its cache."""
