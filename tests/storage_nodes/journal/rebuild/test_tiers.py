"""Moves, remote copies and restores survive a rebuild."""

from objects.services.tiers import control, moves, restore
from objects.services.versions.rename import rename
from objects.tiers import remote
from tests.support.journals import copy_changes
from tests.support.namespace import acting
from tests.support.rebuilding import take_snapshot


async def request_restore(store, found, days):
    return (await restore.request(store, *acting(found), found.question.key, None, days))[1]


def test_every_stage_of_tiering_is_rebuilt(source, tmp_path):
    options = {"location": str(tmp_path / "tier")}
    control.add("GLACIER", backend="filesystem", options=options, actor="test")
    space = source.bucket("")
    stages = [
        (moves.transition,),
        (request_restore, 1),
        (moves.update_restore,),
        (moves.reencode,),
        (request_restore, None),
        (moves.transition,),
    ]
    keys = [str(number) for number in range(len(stages) + 1)]
    for key in keys:
        source.run(space.put(key, b"content", storage_class="GLACIER"))
    for number, (move, *arguments) in enumerate(stages, start=1):
        if move is moves.reencode:
            take_snapshot()
            control.reencode(space.bucket, "rep-3", actor="test")
        for key in keys[number:]:
            assert source.run(move(space.store, source.do(space, "look", key), *arguments))
    source.run(space.put("late", b"content", storage_class="GLACIER"))
    assert source.run(moves.transition(space.store, source.do(space, "look", "late")))
    copy_changes()

    assert source.rebuild().unknown_kinds == {}
    source.check()


def test_a_restore_in_steps_that_a_snapshot_cut_through_is_rebuilt_whole(
    source, tmp_path, monkeypatch
):
    monkeypatch.setattr(remote, "CHUNK_BYTES", 100)
    monkeypatch.setattr(moves, "STEP_CHUNKS", 1)
    options = {"location": str(tmp_path / "tier")}
    control.add("GLACIER", backend="filesystem", options=options, actor="test")
    space = source.bucket("")

    def step(move, key, *arguments):
        return source.run(move(space.store, source.do(space, "look", key), *arguments))

    source.run(space.put("key", bytes(range(250)) * 2, storage_class="GLACIER"))
    while step(moves.transition, "key") is moves.Result.UNFINISHED:
        pass
    step(request_restore, "key", 1)
    assert step(moves.update_restore, "key") is moves.Result.UNFINISHED
    take_snapshot()
    while step(moves.update_restore, "key") is moves.Result.UNFINISHED:
        pass
    copy_changes()

    assert source.rebuild().not_placed == {}
    source.check()


def test_renames_are_rebuilt_with_their_tokens_and_their_shared_copy(source, tmp_path):
    options = {"location": str(tmp_path / "tier")}
    control.add("GLACIER", backend="filesystem", options=options, actor="test")
    space = source.bucket("Enabled")
    source.run(space.put("a", b"content", storage_class="GLACIER"))
    found = source.do(space, "look", "a")
    source.run(moves.transition(space.store, found))
    source.run(rename(space.store, *acting(found), "a", "b", client_token="first"))
    take_snapshot()
    source.run(rename(space.store, *acting(found), "b", "c", client_token="second"))
    copy_changes()

    assert source.rebuild().rows["object_rename"] == 2
    source.check()
