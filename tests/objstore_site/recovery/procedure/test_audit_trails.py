"""No recovery turns auditing off, loses a record or extends an earlier chain."""

import pytest

from buckets import control
from buckets.configuration.audit import BucketAudit
from objstore_core.base import clock
from objstore_features.audit import chaining
from objstore_features.audit.models import Trail
from tests.support.audit import waiting
from tests.support.journals import copy_changes


@pytest.mark.parametrize("cause", ["rebuild", "restore", "reconcile"])
def test_a_recovery_keeps_the_setting_and_the_trail(source, copy, cause):
    bucket = source.bucket("")
    if cause != "rebuild":
        copy.fork()
    control.configure(control.get(bucket.bucket).id, BucketAudit(event_target="down"))
    sealed = chaining.next_file(trail := Trail.objects.get(), clock.now())
    source.do(bucket, "put", "before", b"1")
    copy_changes()

    if cause == "rebuild":
        source.rebuild()
    elif cause == "restore":
        copy.restore(restores_access=True)
    else:
        copy.recover()

    assert copy.column("SELECT subject FROM job WHERE family = 'audit'") == [str(trail.id)]
    with copy.in_copy(bucket) as recovered:
        source.do(recovered, "put", "after", b"1")
        expected = [("put", "before"), (cause, None), ("put", "after")]
        assert waiting(bucket.bucket, "action", "key") == expected
        assert chaining.next_file(trail, clock.now()).unsent == sealed.unsent
        chaining.mark_delivered(sealed)
        following = chaining.next_file(trail, clock.now())
    assert following.id != sealed.id
    assert sealed.head in following.unsent.splitlines()[0]
