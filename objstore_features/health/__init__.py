"""The problems that status reports, and the messages that tell an owner about them."""
