"""The sources of the C extension, which `objstore_core.base.native` loads."""
