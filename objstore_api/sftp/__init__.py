"""The SFTP server. Only its own process imports this package."""
