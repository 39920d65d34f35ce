"""CDNs: real Varnish and nginx, and mocks of the providers, in front of an in-process store."""
