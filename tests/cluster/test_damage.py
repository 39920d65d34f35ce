"""A few cells of the damage sweep, one after another on one store."""

from tests.damage.subject import Cell, Subject
from tests.support.directories import store_directory


def test_a_store_heals_itself_and_the_sweep_knows_all_its_files():
    with store_directory() as work:
        subject = Subject(work / "root", work)
        try:
            subject.fill(with_backup=False)
            assert subject.try_cell(Cell("journal:snapshot", "noise")) == "served"
            subject.store.stop()
            # This rebuild needs the snapshot that replaced the damaged one.
            assert subject.try_cell(Cell("table:extent", "zeros")) == "rebuild"
        finally:
            subject.store.discard()
