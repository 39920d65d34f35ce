"""Clients that write, overwrite and delete through several cells, and know what must be there."""

import random
import threading
import time

from botocore.exceptions import BotoCoreError, ClientError

ABSENT = None


class Writers:
    """Each thread has its own keys. After a failed request, a key may be in either state."""

    def __init__(self, bucket, cells, keys=12):
        self._bucket, self._keys = bucket, keys
        self._stop = threading.Event()
        self._threads = [
            threading.Thread(target=self._write, args=(n, cell.client(read_timeout=30)))
            for n, cell in enumerate(cells)
        ]
        self.possible, self.wrong_reads = {}, []
        self.acknowledged, self.longest_gap_s = 0, 0.0

    def __enter__(self):
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self._stop.set()
        for thread in self._threads:
            thread.join()

    def check(self, s3):
        assert self.wrong_reads == []
        assert self.acknowledged > 0
        for key, possible in self.possible.items():
            assert self._read(s3, key) in possible, key

    def _write(self, number, s3):
        rng, last_success = random.Random(number), time.monotonic()
        while not self._stop.wait(0.02):
            key = f"{number}/{rng.randrange(self._keys)}"
            body = ABSENT if rng.random() < 0.3 else rng.randbytes(rng.choice((10, 3000, 80_000)))
            possible = self.possible.setdefault(key, {ABSENT})
            try:
                if self._read(s3, key) not in possible:
                    self.wrong_reads.append(key)
                possible.add(body)
                if body is ABSENT:
                    s3.delete_object(Bucket=self._bucket, Key=key)
                else:
                    s3.put_object(Bucket=self._bucket, Key=key, Body=body)
            except ClientError as error:
                if error.response["ResponseMetadata"]["HTTPStatusCode"] != 503:
                    self.wrong_reads.append(error.response)
            except BotoCoreError:
                pass
            else:
                self.possible[key] = {body}
                self.acknowledged += 1
                self.longest_gap_s = max(self.longest_gap_s, time.monotonic() - last_success)
                last_success = time.monotonic()

    def _read(self, s3, key):
        try:
            return s3.get_object(Bucket=self._bucket, Key=key)["Body"].read()
        except ClientError as error:
            if error.response["Error"]["Code"] != "NoSuchKey":
                raise
            return ABSENT
