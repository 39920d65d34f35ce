"""Recoveries lose no acknowledged version, and revive nothing that was deleted or revoked."""

import pytest
from botocore.exceptions import ClientError

from tests.support.recovery_campaign import recovery_campaign

pytestmark = [pytest.mark.cluster, pytest.mark.extended, pytest.mark.timeout(1500)]


def test_a_stale_host_is_recovered_and_the_other_returns_with_newer_data():
    with recovery_campaign(seed=1, hosts=2) as campaign:
        campaign.run(["stale_host"])


def test_every_kind_of_recovery_follows_another():
    with recovery_campaign(seed=2, hosts=2) as campaign:
        campaign.run(["restore_to", "rebuild", "rotate", "restore", "kill"])


def test_a_store_that_takes_absence_for_deletion_fails_the_campaign():
    with (
        recovery_campaign(seed=1, hosts=2, holds=False) as campaign,
        pytest.raises(ClientError, match="NoSuchVersion"),
    ):
        campaign.run(["stale_host"])
