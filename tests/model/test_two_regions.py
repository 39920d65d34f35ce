"""Two regions under writes, deletes, rule edits, refusals, lifecycle, outages and rebuilds."""

import pytest

from objstore_core.tenants import credentials
from storage_nodes.ownership import places
from tests.model.regions import two_regions
from tests.model.replicas import Walk
from tests.support.in_process.replicating import add_remote


@pytest.fixture
def walk(django_db_blocker, tmp_path, monkeypatch):
    monkeypatch.setattr(places, "CLAIM_WAIT_S", 0)  # replication would wait after each rebuild
    with two_regions(django_db_blocker, tmp_path) as regions:
        remotes = []
        for here, there in (regions, regions[::-1]):
            with there.entered():
                key = credentials.add_key(there.api.user)
            with here.entered():
                remotes.append(add_remote(there.front.url, key.access_key, key.secret_key))
        yield lambda seed, **length: Walk(regions, remotes, seed).go(**length)


def test_each_side_holds_what_the_model_says(walk):
    for seed in range(2):
        walk(seed, steps=70, rebuilds=1)


@pytest.mark.extended
@pytest.mark.timeout(1500)
@pytest.mark.parametrize("first_seed", range(100, 120, 5))
def test_it_does_so_in_a_long_campaign(walk, first_seed):
    for seed in range(first_seed, first_seed + 5):
        walk(seed, steps=150, rebuilds=2)
