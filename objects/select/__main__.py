"""`python -m objstore_select DESCRIPTOR MEMORY_BYTES`: a query worker, as the pool starts it."""

import importlib
import sys

from objstore_imports.isolation import pin_packages

if __name__ == "__main__":
    pin_packages()
    importlib.import_module("objstore_select.worker").serve(int(sys.argv[1]), int(sys.argv[2]))
