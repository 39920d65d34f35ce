"""Log-ins through LDAP and OpenID Connect, and the mapping of their groups to rights."""
