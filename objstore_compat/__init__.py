"""What earlier releases offered and today's code does not use. It is imported only on demand."""
