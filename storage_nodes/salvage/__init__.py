"""Reading, recording and preserving what is left of segments that are damaged beyond repair."""
