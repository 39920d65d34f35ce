"""The yearly probability of losing data, and the expected downtime."""
