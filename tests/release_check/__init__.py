"""`make release-check`: everything that must pass before a release, in resumable parts."""
