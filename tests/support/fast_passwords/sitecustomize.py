"""Lowers Django's work factor for passwords in the processes of a test's store.

`LocalStore` puts this directory on PYTHONPATH. Each first start and each log-in would otherwise
take up to a CPU-second more.
"""

import sys
from importlib.machinery import PathFinder, SourceFileLoader


class Loader(SourceFileLoader):
    def exec_module(self, module):
        super().exec_module(module)
        module.PBKDF2PasswordHasher.iterations = 1000  # as in tests/conftest.py


class Finder:
    """Waits for the import, because many processes never load Django."""

    @staticmethod
    def find_spec(name, path=None, target=None):
        if name != "django.contrib.auth.hashers":
            return None
        spec = PathFinder.find_spec(name, path)
        spec.loader = Loader(name, spec.origin)
        return spec


sys.meta_path.insert(0, Finder)
