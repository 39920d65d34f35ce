"""How settings are read: values, files, flags and their precedence. `core.config` lists them."""
