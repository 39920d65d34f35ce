"""A worker outlives the loss of its broker."""

import pytest
from celery.utils.imports import symbol_by_name
from kombu import Connection

from objstore_site.celery import app


@pytest.mark.filterwarnings("ignore::PendingDeprecationWarning")
def test_the_message_of_a_running_job_is_not_put_back_over_a_lost_connection(monkeypatch):
    consumer, attempts = object.__new__(symbol_by_name(app.conf.worker_consumer)), []
    consumer.app, consumer.connection = app, Connection("memory://")
    queue = consumer.connection.SimpleQueue("running")
    queue.put("job")
    queue.get_nowait()
    monkeypatch.setattr(queue.channel.qos, "restore_unacked", lambda: attempts.append("restore"))

    consumer.on_connection_error_after_connected(ConnectionError())

    assert (attempts, queue.channel.closed) == ([], True)


@pytest.mark.filterwarnings("ignore::PendingDeprecationWarning")
@pytest.mark.parametrize("answer", ["ack", "reject"])
def test_a_job_that_ends_later_does_not_use_the_lost_connection(monkeypatch, answer):
    consumer, attempts = object.__new__(symbol_by_name(app.conf.worker_consumer)), []
    consumer.app, consumer.connection = app, Connection("memory://")
    queue = consumer.connection.SimpleQueue(answer)
    queue.put("job")
    message = queue.get_nowait()
    monkeypatch.setattr(queue.channel.qos, answer, lambda *_, **__: attempts.append(answer))

    consumer.on_connection_error_after_connected(ConnectionError())
    getattr(message, answer)()

    assert (attempts, message.acknowledged) == ([], True)
