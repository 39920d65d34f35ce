"""The entry point of `make release-check`."""

import sys

from tests.release_check.parts import all_parts
from tests.release_check.runner import main

if __name__ == "__main__":
    sys.exit(main(all_parts()))
