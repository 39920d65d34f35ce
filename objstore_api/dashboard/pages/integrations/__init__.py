"""The Integrations section: event targets, remotes, tiers, CDNs, backups and imports."""
