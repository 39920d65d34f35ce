"""Every module here is imported at start-up and registers its views with `@page`."""
