#!/usr/bin/env python
"""Management commands from a checkout; `objstore COMMAND` does the same when installed."""

import sys

from objstore_site.cli import main

if __name__ == "__main__":
    sys.exit(main())
