"""The sections of a file. Parsing, applying, the export and the JSON Schema derive from these."""

from objstore_site.declarations.kinds.buckets import Bucket
from objstore_site.declarations.kinds.event_targets import EventTarget
from objstore_site.declarations.kinds.iam import Group, Policy, Role, User
from objstore_site.declarations.kinds.identity_sources import Source
from objstore_site.declarations.kinds.keys import Key
from objstore_site.declarations.kinds.ssh_keys import PublicKey
from objstore_site.declarations.kinds.tenants import Tenant
from objstore_site.declarations.resource import Resource

OF_STORE: tuple[type[Resource], ...] = (Tenant, Source, EventTarget)
# These stand in a tenant's entry, or at the top of the file for the first tenant.
OF_TENANT: tuple[type[Resource], ...] = (Policy, User, Group, Role, Key, PublicKey, Bucket)
# In the order in which they are applied.
KINDS = OF_STORE + OF_TENANT
