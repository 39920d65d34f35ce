"""The method `Connection.data_received`, from when that class was an `asyncio.Protocol`."""

from objstore_features.namespace.transport.connection import Connection


def data_received(self: Connection, data: bytes) -> None:
    """Pass received bytes through the connection's buffers."""
    rest = memoryview(data)
    while rest and not self.is_closed:
        buffer = self.get_buffer(len(rest))
        count = min(len(buffer), len(rest))
        buffer[:count], rest = rest[:count], rest[count:]
        self.buffer_updated(count)
