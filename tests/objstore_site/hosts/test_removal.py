"""`cluster remove-host` gives drives up without draining only if the host is really down."""

import socket
import uuid
from contextlib import nullcontext
from unittest import mock

import pytest
from msgspec.structs import replace

from objstore_core.base.errors import InvalidRequest
from objstore_site.failover.roster import Profile, founded_by
from objstore_site.hosts import removal
from storage_nodes.models import Node, Zone


@pytest.mark.django_db
@pytest.mark.parametrize("is_listening", [True, False])
def test_a_host_whose_agent_is_silent_is_drained_if_its_node_answers(is_listening):
    zone = Zone.objects.create(name="b")
    Node.objects.create(id=uuid.uuid4(), name="b", zone=zone, state=Node.State.UP)
    steps = dict.fromkeys(["Agents", "_drain", "give_up", "_end_membership"], mock.DEFAULT)
    with socket.socket() as node, mock.patch.multiple(removal, **steps) as mocks:
        node.bind(("127.0.0.1", 0))
        if is_listening:
            node.listen()
        host = Profile(name="b", address="127.0.0.1", nodes=("b",), node_port=node.getsockname()[1])
        roster = founded_by(Profile(name="a", address="127.0.0.2"), is_ha=True).with_profile(host)
        mocks["Agents"].return_value.survey.return_value = (roster, {})
        removal.remove_host(mock.Mock(), "b", force=True, wait=print, actor="test")
    assert (mocks["_drain"].called, mocks["give_up"].called) == (is_listening, not is_listening)


@pytest.mark.django_db
def test_a_removal_can_be_repeated_with_the_hosts_address():
    host = Profile(name="b", address="127.0.0.1", nodes=("b",))
    roster = founded_by(Profile(name="a", address="127.0.0.2"), is_ha=True).with_profile(host)
    with mock.patch.object(removal, "Agents") as agents:
        agents.return_value.survey.return_value = (roster.without(roster.find("b")), {})
        options = {"force": False, "wait": print, "actor": "test"}
        assert removal.remove_host(mock.Mock(), "127.0.0.1", **options) == []
        with pytest.raises(InvalidRequest, match="There is no host"):
            removal.remove_host(mock.Mock(), "127.0.0.9", **options)


@pytest.mark.django_db
@pytest.mark.parametrize("patience_s", [15, 0])
def test_a_removal_waits_for_an_election_in_etcd_but_not_for_ever(monkeypatch, patience_s):
    monkeypatch.setattr(removal, "_ELECTION_WITHIN_S", patience_s)
    roster = founded_by(Profile(name="a", address="127.0.0.2"), is_ha=True)
    roster = replace(roster.with_profile(Profile(name="b", address="127.0.0.1")), revision=2)
    with mock.patch.multiple(removal, Agents=mock.DEFAULT, _end_membership=mock.DEFAULT) as mocks:
        mocks["Agents"].return_value.survey.side_effect = [
            (roster, {"a": mock.Mock(is_primary=True, has_quorum=has_quorum, roster=roster)})
            for has_quorum in (False, True)
        ]
        with nullcontext() if patience_s else pytest.raises(InvalidRequest, match="primary"):
            removal.remove_host(mock.Mock(), "b", force=False, wait=print, actor="test")
    assert mocks["_end_membership"].called == bool(patience_s)
