"""A filesystem tier behind a slow link, which logs the blobs that it writes and reads."""

import time
from pathlib import Path

from django.core.files.storage import FileSystemStorage


class SlowStorage(FileSystemStorage):
    def _save(self, name, content):
        self._log("written", name)
        return super()._save(name, content)

    def _open(self, name, mode="rb"):
        self._log("read", name)
        return super()._open(name, mode)

    def _log(self, log, name):
        if "/" in name:
            time.sleep(0.7)
            with Path(self.location, log).open("a") as file:
                file.write(name.rpartition("-")[2] + "\n")
