"""Load on the bucket `keys` for the time of a key rotation."""

import secrets
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

BODY = bytes(range(256)) * 2400


@contextmanager
def load(clients):
    """Clients that never retry write and read encrypted objects; any failure fails the test."""
    stop = threading.Event()

    def work(client):
        rounds, key = 0, secrets.token_hex(4)
        while not stop.wait(0.1):
            body = BODY[: len(BODY) if rounds % 2 else 999] + key.encode()
            client.put_object(Bucket="keys", Key=key, Body=body, ServerSideEncryption="AES256")
            assert client.get_object(Bucket="keys", Key=key)["Body"].read() == body
            rounds += 1
        return rounds

    with ThreadPoolExecutor(len(clients)) as threads:
        running = [threads.submit(work, client) for client in clients]
        try:
            yield
        finally:
            stop.set()
        assert all(one.result() > 1 for one in running)
