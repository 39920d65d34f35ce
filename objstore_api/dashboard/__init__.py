"""The web dashboard, served under /ui/ on the console port."""
