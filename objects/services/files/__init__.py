"""A bucket seen as files and folders, for SFTP. These services build on those for objects."""
