"""The release that this code belongs to."""

VERSION = "0.4.0"

ACCESS_LEVELS = "access_levels"
GROUP_RESERVATIONS = "group_reservations"
# The kind of bucket document that closes a bucket after an automatic merge.
CONFLICT = "conflict"
# Kinds of bucket document that an earlier release would silently ignore.
ENFORCED_DOCUMENTS = ("audit", "iceberg", "mfa_delete", CONFLICT)
# What every host must support before it is switched on. Nodes report this for their hosts.
FEATURES = (ACCESS_LEVELS, GROUP_RESERVATIONS, *ENFORCED_DOCUMENTS)
