"""A host as its owner uses it: with one start command, and with commands pasted from messages."""

import json
import re
import shlex
import shutil
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

from tests.hosts import listed
from tests.support.local_store import wait_for
from tests.support.minio import ROOT_VARIABLES
from tests.support.minio_history.server import SECRET_KEY

WITHIN_S = 480
_STARTED = re.compile("(objstore|This host) is ready|The store takes no writes")
_DEATH = re.compile(r".*(?:\bdied\b|did not stop in time|Traceback).*")


def commands_in(text):
    return re.findall("`(objstore [^`]+)`", text)


class Host(listed.Host):
    disk_size = "3G"

    def __init__(self, root, name, ip, disks, variables):
        super().__init__(root, name, ip, [], [f"d{number + 1}" for number in range(disks)])
        self.url, self.volumes = f"http://{name}:9000", [one.path for one in self.disks]
        self._environment |= ROOT_VARIABLES | {"MINIO_KMS_SECRET_KEY": SECRET_KEY} | variables
        self._offset = 0
        self.log.touch()

    @property
    def output(self):
        """Of the last start."""
        return self.log.read_text()[self._offset :]

    def start(self):
        self._offset = len(self.log.read_text())
        super().start()

    def wait_for_start(self):
        def has_started():
            if found := re.search("Starting the store in (.*)", self.output):
                self.home = Path(found[1])
            return _STARTED.search(self.output)

        self.wait(has_started, "the start")

    def restart(self):
        self.stop()
        self.start()
        self.wait_for_start()

    def stop(self):
        if self.is_running:
            self._process.terminate()
            assert self._process.wait(WITHIN_S) == 0, self.output

    def assert_alive(self):
        assert self.is_running, f"{self.name} has ended:\n{self.output}"
        assert not (deaths := _DEATH.findall(self.log.read_text())), deaths

    def wait(self, condition, what, pause_s=1):
        def paced():
            self.assert_alive()
            return condition() or time.sleep(pause_s)

        return wait_for(paced, what, within_s=WITHIN_S, tail=lambda: self.output[-2000:])

    def run(self, line):
        """The exit status and the output."""
        done = subprocess.run(
            [sys.executable, "manage.py", *shlex.split(line)[1:]],
            env=self._environment,
            input="",
            capture_output=True,
            text=True,
            timeout=WITHIN_S,
            check=False,
            start_new_session=True,
        )
        output = done.stdout + done.stderr
        with self.log.with_suffix(".commands").open("a") as log:
            print(f"{time.strftime('%X')} $ {line}\n{output}[{done.returncode}]", file=log)
        return done.returncode, output

    def manage(self, words):
        """For what is the owner's own idea, such as a tier."""
        status, output = self.run(f"objstore --home {self.home} {words}")
        assert status == 0, f"{words}: {output}"
        return output

    def paste(self, line, refusal=None):
        """It must work, or name a command that does. A report of problems exits with 3."""
        print(f"  $ {line}", flush=True)
        status, output = self.run(line)
        if status == 1 and (others := [one for one in commands_in(output) if one != line]):
            status, output = self.run(others[0])
        assert status in (0, 3) or (refusal and refusal in output), (
            f"The advice `{line}` does not work: {output}"
        )
        return output

    def problems(self):
        """By code."""
        _, output = self.run(f"objstore status --json --home {self.home}")
        status, _ = json.JSONDecoder().raw_decode(output)
        return {one["code"]: one for one in status["problems"]}

    def follow_advice(self, tolerated):
        """Pastes each problem's command once, and waits until only tolerated ones are left."""
        pasted = set()

        def is_settled():
            left = [one for name, one in self.problems().items() if name not in tolerated]
            for one in left:
                if one["command"] not in pasted:
                    print(f"  [{one['code']}] {one['problem']}", flush=True)
                    pasted.add(one["command"])
                    self.paste(one["command"])
            return not left

        self.wait(is_settled, "the problems to end", pause_s=10)

    def keep_logs(self, directory):
        (directory := directory / self.name).mkdir(parents=True, exist_ok=True)
        for file in (*self.log.parent.glob(f"{self.name}.*"), *self.home.glob("logs/*.log")):
            with suppress(OSError):
                shutil.copy(file, directory)
