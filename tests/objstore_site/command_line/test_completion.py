"""The completion scripts, in real shells. zsh and fish are skipped unless they are installed."""

import os
import pty
import re
import shutil
import subprocess

import pytest

from tests.support.commands import run

SET_UP = {
    "bash": (["--norc", "-i"], ""),
    "zsh": (["-f", "-i"], "autoload compinit; compinit -u -D;"),
}
CASES = {
    "buc": "bucket",
    "bucket cr": "bucket create",
    "bucket create photos --sto": "bucket create photos --storage-policy",
    "bucket create photos --ack s": "bucket create photos --ack strict",
    "bucket create --object-lock --ack=f": "bucket create --object-lock --ack=fast",
    "--home bucket stat": "--home bucket status",
    "--home=bucket stat": "--home=bucket status",
    "status --ho": "status --home",
    "keys rotate ma": "keys rotate master",
    "help drive und": "help drive undrain",
    "flu": "flush_journal",
    "run --config sto": "run --config store.yaml",
}


def press_tab(shell, directory):
    """Type each case and Tab into a terminal; `objstore` is a function that notes its arguments."""
    options, set_up = SET_UP[shell]
    first = f'{set_up} source ./script; objstore() {{ echo "$*" >> lines; }}\n'
    ours, theirs = pty.openpty()
    with (
        open(ours, "r+b", buffering=0) as terminal,
        subprocess.Popen(
            [shell, *options],
            stdin=theirs,
            stdout=theirs,
            stderr=theirs,
            cwd=directory,
            env={
                "PATH": os.environ["PATH"],
                "HOME": str(directory),
                "TERM": "vt100",
                "PS1": "ready>",
            },
            start_new_session=True,
        ) as process,
    ):
        os.close(theirs)
        try:
            for number, keys in enumerate([first, *(f"objstore {typed}\t\n" for typed in CASES)]):
                terminal.write(f"{keys}echo done$(({number}))\n".encode())
                shown = b""
                while not re.search(b"done%d.*ready>" % number, shown, re.S):
                    shown += terminal.read(4096)
        finally:
            process.kill()
    return (directory / "lines").read_text().splitlines()


def ask_fish(typed, directory):
    command = ["fish", "--no-config", "-c", f"source script; complete -C 'objstore {typed}'"]
    environment = {"PATH": os.environ["PATH"], "HOME": str(directory)}
    offered = subprocess.check_output(command, cwd=directory, env=environment, text=True)
    return " ".join([*typed.split()[:-1], offered.split()[0]])


@pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
def test_tab_completes_commands_flags_choices_and_files(shell, tmp_path):
    if not shutil.which(shell):
        pytest.skip(f"{shell} is not installed")
    (tmp_path / "script").write_text(run("completion", shell))
    (tmp_path / "store.yaml").touch()

    if shell == "fish":
        completed = [ask_fish(typed, tmp_path) for typed in CASES]
    else:
        completed = press_tab(shell, tmp_path)

    assert completed == list(CASES.values())
