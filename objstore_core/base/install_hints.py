"""The command that adds a missing library to this installation.

A hint names the libraries and never `objstore`, which on PyPI is an unrelated package. It also
names this Python, because the `pip` on the user's path may belong to another.
"""

from __future__ import annotations

import shlex
import sys
from importlib.util import find_spec
from pathlib import Path

from objstore_core.base.io import strict_paths

# The requirements of the extras in pyproject.toml.
PARQUET, ICEBERG, SFTP = "pyarrow>=15", "pyiceberg>=0.12,<0.13", "asyncssh>=2.25,<3"
# The Dockerfile puts this file into the virtual environment.
IMAGE_MARKER = "objstore-image"


def install_hint(*requirements: str) -> str:
    """A sentence that tells the operator how to install these requirements."""
    command = shlex.join([*_installer(), *requirements])
    if not strict_paths.exists(Path(sys.prefix, IMAGE_MARKER)):
        return f"Run `{command}` on the server."
    if {PARQUET, ICEBERG, SFTP}.issuperset(requirements):
        return "Use the full image, which `docker build -t objstore .` builds in a clone."
    return f"Build an image from this one that adds `RUN {command}`."


def missing_parquet() -> str:
    """The message for a feature that finds no pyarrow."""
    return f"Parquet needs pyarrow. {install_hint(PARQUET)}"


def _installer() -> list[str]:
    environment = Path(sys.prefix)
    if strict_paths.exists(environment / "pipx_metadata.json"):
        # Without --force, pipx adds no extra to a package that is already installed.
        return ["pipx", "inject", "--force", environment.name]
    if find_spec("pip"):
        return [sys.executable, "-m", "pip", "install"]
    settings = environment / "pyvenv.cfg"
    if strict_paths.exists(settings) and "\nuv = " in settings.read_text():
        return ["uv", "pip", "install", "--python", sys.executable]
    return ["pip", "--python", sys.executable, "install"]
