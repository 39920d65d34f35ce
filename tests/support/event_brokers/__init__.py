"""Message brokers on loopback, as event targets.

Each has `start`, `kill`, `close` and `frozen`. `target(name)` prepares a topic, queue or stream and
returns a target's options, `received(name)` all its messages so far, and `tls_url` asks for the
client certificate in `certificates`.
"""
