"""The access evaluator. APIs use it through `objects.access.authorization`."""
