"""The kinds of resource. `catalogue` lists them."""
