"""Getting a lost database back: from a backup, a standby or the journal."""
