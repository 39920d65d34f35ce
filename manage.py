#!/usr/bin/env python
"""Management commands from a checkout; `objstore COMMAND` does the same when installed."""

from objstore_site.manage import main

if __name__ == "__main__":
    main()
