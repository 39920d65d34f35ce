"""The former names of functions that query the database."""

from objstore_core.jobs import feed_status
from storage_nodes.cluster import drive_names

drive_by = drive_names.find
lag_s = feed_status.journal_lag_s
