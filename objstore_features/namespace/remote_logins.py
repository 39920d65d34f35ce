"""Directory passwords for SFTP. Only the cell that holds the identities can issue a session."""

from __future__ import annotations

from importlib import import_module

from objects.store import Store
from objstore_core.base.errors import CellUnavailable
from objstore_core.base.io.streams import EMPTY, Body
from objstore_core.tenants.principal import signing_credential
from objstore_features.namespace import membership
from objstore_features.namespace.directory import propagation
from objstore_features.namespace.transport import calls
from objstore_features.namespace.transport.calls import operation

SESSION_S = 12 * 3600


async def log_in(store: Store, name: str, password: str, address: str) -> str:
    """The credential id of a new session."""
    here = membership.current
    if here is None or here.is_directory:
        return await issue_password_session(store, EMPTY, name, password, address)
    wanted = issue_password_session.__name__
    return str(
        await calls.acall(
            here, here.directory, wanted, name=name, password=password, address=address
        )
    )


@operation
async def issue_password_session(
    store: Store, _: Body, name: str, password: str, address: str
) -> str:
    if (here := membership.current) is not None and not here.is_directory:
        raise CellUnavailable("The directory has just moved. Try again.")
    # By name: a cell without directory log-ins does not load them.
    passwords = import_module("objstore_features.identity.passwords")
    sessions = import_module("objstore_features.identity.sessions")
    account = await passwords.log_in(store, name, password, address)
    issued = await store.control(sessions.issue, account, SESSION_S, None)
    if here is not None:
        await propagation.apropagate(store)
    return signing_credential(issued.session.id, issued.token)
