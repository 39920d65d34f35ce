"""How settings are read: values, files, flags and their precedence. `objstore_core.base.config`
lists them.
"""
