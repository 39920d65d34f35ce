"""Files, buffers, streams, threads and the bridge to the event loop."""
