"""Management on behalf of an `Identity`. Each function checks the role and audits the change."""
