"""Which settings exist, and how they are read: values, files, flags and their precedence."""
