"""What a start checks and repairs on disk, without a database."""
