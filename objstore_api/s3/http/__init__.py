"""An HTTP/1.1 server for an ASGI application."""
