"""Runs nginx or HAProxy with a file from `objstore cluster proxy-config`."""

import os
import shutil
import subprocess


def find(program):
    return shutil.which(program, path=f"{os.environ['PATH']}:/usr/sbin")


def start(program, text, directory):
    """Returns the process, which writes only below `directory`."""
    file, log = directory / f"{program}.conf", directory / f"{program}.log"
    if program == "nginx":
        kinds = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
        paths = "".join(f"{kind}_temp_path {directory}/{kind};" for kind in kinds)
        text = text.replace("\nhttp {", f"\nhttp {{ {paths}")
        options = ["-e", log, "-g", f"daemon off; pid {directory}/nginx.pid;", "-c", file]
    else:
        options = ["-db", "-f", file]
    file.write_text(text)
    with log.open("ab") as output:
        return subprocess.Popen([find(program), *options], stdout=output, stderr=output)
