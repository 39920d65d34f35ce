"""The console port's web server and middleware."""
