"""`python -m objstore_site.local.fetch DIRECTORY PACKAGE...`: install packages of conda-forge.

Without arguments, it installs the embedded servers.

A process of its own, so that the memory the library takes goes when it ends. Its last line on
stderr says why it could not, and it ends with 1.
"""

from __future__ import annotations

import asyncio
import fcntl
import os
import shutil
import sys
from collections.abc import Sequence
from importlib.util import find_spec
from pathlib import Path

from objstore_core.base.config import default_environment
from objstore_core.base.install_hints import IMAGE_MARKER
from objstore_core.base.io import strict_paths
from objstore_site.embedded.programs import CHANNEL, FETCHED, PACKAGES, are_fetched, complete
from objstore_site.system import temporary


async def _install(directory: Path, packages: Sequence[str]) -> None:
    from rattler import VirtualPackage, install, solve  # noqa: PLC0415

    if not os.access(os.path.expanduser("~"), os.W_OK):
        default_environment("XDG_CACHE_HOME", str(temporary.private("cache")))
    records = await solve([CHANNEL], packages, virtual_packages=VirtualPackage.detect())
    await install(records, target_prefix=directory, show_progress=False)


def main(place: str, *packages: str) -> str:
    """Fetch, alone: who comes second waits and finds it done. Why it failed, or nothing."""
    directory = Path(place)
    if find_spec("rattler") is None and not are_fetched(directory, packages):
        is_image = strict_paths.exists(Path(sys.prefix, IMAGE_MARKER))
        return "this image cannot download programs" if is_image else "py-rattler is not installed"
    try:
        directory.parent.mkdir(parents=True, exist_ok=True)
        with directory.with_suffix(".lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not are_fetched(directory, packages):
                shutil.rmtree(directory, ignore_errors=True)
                asyncio.run(_install(directory, packages))
                os.sync()  # the mark must not outlast a power cut that the programs did not
                complete(directory).write_text("\n".join(packages) + "\n")
    except Exception as why:  # the library's errors have no base of their own
        lines = str(why).splitlines() or [type(why).__name__]
        return f"download from {CHANNEL} failed: {lines[0]}"
    return ""


if __name__ == "__main__":
    failure = main(*(sys.argv[1:] or (str(FETCHED), *PACKAGES)))
    sys.stderr.write(failure)
    sys.stderr.flush()
    # At once: threads of the library that are still there crash an interpreter that cleans up.
    os._exit(1 if failure else 0)
