"""Fail if the work tree has removed or changed a Python name that a release promised."""

import argparse
import gc
import os
import sys
from pathlib import Path

import django

from tests.released_api.promises import RELEASES, breaks
from tests.released_api.release import MissingRelease
from tests.support.repository import REPOSITORY


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.released_api", description=__doc__)
    parser.add_argument("commits", nargs="*", metavar="COMMIT", default=list(RELEASES.values()))
    commits = parser.parse_args().commits
    gc.disable()  # The syntax trees and modules are needed until the end.
    os.environ["DJANGO_SETTINGS_MODULE"] = "objstore_site.settings"
    django.setup()
    status = check(REPOSITORY, commits)
    gc.freeze()  # Saves the collection at exit.
    return status


def check(repository: Path, commits: list[str]) -> int:
    """Print the breaks, and return the exit status."""
    try:
        found = [f"{commit}: {one}" for commit in commits for one in breaks(repository, commit)]
    except MissingRelease as error:
        print(error, file=sys.stderr)
        return 2
    print(*found, f"Released names broken since {', '.join(commits)}: {len(found)}", sep="\n")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
