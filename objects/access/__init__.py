"""The access evaluator. Services use it through `objects.access.authorization`."""
