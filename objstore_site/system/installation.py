"""Where this program is installed."""

from pathlib import Path

# The directory that holds our packages: the checkout, or site-packages.
REPOSITORY = Path(__file__).resolve().parents[2]
