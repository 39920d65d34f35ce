"""Fetches the servers that a life needs, before it loses the network."""

import shutil
import sys

from benchmarks.peers import INSTALLED
from objstore_site.embedded import programs

if __name__ == "__main__":
    if not shutil.which("rsync"):
        sys.exit("The drill needs rsync (Debian: apt install rsync).")
    programs.etcd()
    sys.exit(programs.fetch(INSTALLED / "minio-server", ["minio-server"]) or None)
