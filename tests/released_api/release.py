"""Reads the files of a release from git."""

import io
import subprocess
import tarfile
from pathlib import Path

NOT_SHIPPED = ("tests/", "benchmarks/", "docs/", "examples/", "deploy/", "setup.py", "manage.py")


class MissingRelease(Exception):
    """The repository does not have the release's commit."""


def read_files(repository: Path, commit: str) -> dict[str, str]:
    """Return the text of the commit's source, pages and project file, by path."""
    command = ["git", "archive", commit, "--", ".", ":!tests"]
    result = subprocess.run(command, cwd=repository, capture_output=True)
    if result.returncode:
        raise MissingRelease(
            f"Cannot read release {commit}: {result.stderr.decode().strip()}\n"
            "The check needs the git history. In a shallow clone, run `git fetch --unshallow`."
        )
    with tarfile.open(fileobj=io.BytesIO(result.stdout)) as archive:
        return {
            entry.name: archive.extractfile(entry).read().decode()
            for entry in archive
            if entry.isfile() and entry.name.endswith((".py", ".md", ".toml"))
        }


def shipped_modules(files: dict[str, str]) -> dict[str, str]:
    """Return the source of each installed module, except migrations, by import path."""
    return {
        path.removesuffix(".py").removesuffix("/__init__").replace("/", "."): text
        for path, text in files.items()
        if path.endswith(".py") and not path.startswith(NOT_SHIPPED) and "/migrations/" not in path
    }
