"""The error for a set-up that cannot work."""


class Complaint(Exception):
    """One clear sentence; the runner prints it and ends with exit code 1."""
