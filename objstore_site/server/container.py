"""The image's launcher: `python -m objstore_site.server.container PROGRAM [ARGUMENT ...]`.

The image's `minio` and `objstore` run it as the entry point does, because many Compose files
replace the entry point with a shell.
"""

from __future__ import annotations

import importlib
import os
import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from objstore_core.base.config import change_environment, environment, preview
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.io import strict_paths
from objstore_core.base.settings.flags import read_flags
from objstore_core.base.settings.values import path_text
from objstore_features.switching import folders
from objstore_site import cli
from objstore_site.home.drives import remembered_drives
from objstore_site.server import container_user
from objstore_site.server.container_user import IMAGE_HOME
from objstore_site.system import temporary
from objstore_site.system.complaint import Complaint

# Files that are often mounted for root alone, and that the store's processes read later.
_MOUNTED = (
    "OBJSTORE_TLS_CERT_FILE",
    "OBJSTORE_TLS_KEY_FILE",
    "MINIO_CONFIG_ENV_FILE",
    "OBJSTORE_APPLY",
    "OBJSTORE_KEYS_PASSPHRASE_FILE",
)


def main() -> int:
    """Run the program, and not as root."""
    program, *arguments = sys.argv[1:]
    temporary.provide()
    # Before anything expands `~`: certificates and data may be in the home of the image's user.
    if environment().get("HOME") == "/root":
        change_environment({"HOME": str(IMAGE_HOME)})
    is_ours = program in ("minio", "objstore")
    if is_ours and "server" in (arguments if program == "minio" else read_flags(arguments)[1][:1]):
        arguments.remove("server")
        sys.argv[:] = ["objstore", *arguments]
        # By name: other commands need nothing of what it loads.
        return int(importlib.import_module("objstore_site.server.command").main(_enter_volume))
    _follow_server()
    if os.geteuid() == 0:
        flags, words = read_flags(arguments if is_ours else [])
        home = preview(flags).home
        account = container_user.account_for(home)
        if home == IMAGE_HOME or arguments[:1] == ["run"]:
            container_user.hand_over(home, [], account)
        if words[:2] == ["volume", "convert"] and "--yes" in words:
            drives = folders.minio_drives([home, *remembered_drives(home)])
            container_user.hand_over_minio(drives, account)
        container_user.become(account)
    if not is_ours:
        os.execvp(program, [program, *arguments])
    sys.argv[:] = ["objstore", *arguments]
    return cli.main()


def _enter_volume(home: Path, drives: Sequence[Path]) -> None:
    with suppress(OSError):  # commands then need --home
        _home_link().unlink(missing_ok=True)
        _home_link().symlink_to(home)
    if os.geteuid() != 0:
        return
    paths = {name: Path(text) for name in _MOUNTED if (text := environment().get(name))}
    mounted = {
        name: path.read_bytes() for name, path in paths.items() if strict_paths.is_file(path)
    }
    account = container_user.account_for(home)
    container_user.hand_over(home, drives, account)
    if folders.state_in(home) is folders.State.CONVERTING:
        container_user.hand_over_minio(folders.minio_drives([home, *drives]), account)
    container_user.become(account)
    for name, content in mounted.items():
        if not os.access(paths[name], os.R_OK):
            _use_copy(name, paths[name], content)


def _use_copy(variable: str, original: Path, content: bytes) -> None:
    copy = temporary.private("mounted") / f"{variable}{original.suffix}"
    copy.touch(mode=0o600)
    copy.write_bytes(content)
    change_environment({variable: str(copy)})
    sys.stderr.write(f"objstore: Only root can read {original}, so a change needs a restart.\n")


def _follow_server() -> None:
    """Commands act on the store that `server` runs in this container, unless told otherwise."""
    if environment().get("OBJSTORE_HOME") == str(IMAGE_HOME) and strict_paths.is_symlink(
        _home_link()
    ):
        change_environment({"OBJSTORE_HOME": path_text(_home_link().readlink())})


def _home_link() -> Path:
    return temporary.directory() / "objstore-server-home"


if __name__ == "__main__":
    try:
        sys.exit(main())
    except ConfigurationError as why:
        sys.exit(f"objstore: The configuration cannot be used: {why.message}")
    except (Complaint, OSError) as why:
        sys.exit(f"objstore: {why}")
