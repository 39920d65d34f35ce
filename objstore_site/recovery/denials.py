"""The released names of a rule in `objstore_core.base.conflict_rules`."""

from objstore_core.base import conflict_rules

Policy = conflict_rules.Policy
added = conflict_rules.with_denials
