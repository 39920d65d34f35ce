"""Parses botocore's models once, instead of once for the session of each remote and tier."""

from copy import deepcopy
from functools import cache

from botocore.loaders import JSONFileLoader

_parse = cache(JSONFileLoader().load_file)


def share():
    JSONFileLoader.load_file = _load_file


def _load_file(self, file_path):
    model = _parse(file_path)
    if model and "operations" in model:
        # An S3 client removes the bucket from the path of each operation that it calls.
        return model | {"operations": deepcopy(model["operations"])}
    return model
