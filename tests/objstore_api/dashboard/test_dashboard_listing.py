"""Sorting, paging, searching and downloading in the object browser."""

import html
import io
import re
import zipfile

import pytest

from objstore_api.dashboard.pages.buckets import (
    folders,
    listing,
)
from tests.support.in_process.logins import logged_in
from tests.support.in_process.objects import allow, backdate, put


@pytest.fixture
def ui(api):
    return logged_in(api)


def names(page):
    return [row["name"] for row in page.context["rows"]]


def follow(ui, page, relation):
    """This page, and those that its pager leads to in one direction."""
    pages = [page]
    while link := re.search(f'rel="{relation}" href="(.*?)"', pages[-1].text):
        pages.append(ui.get(page.request["PATH_INFO"] + html.unescape(link[1])))
    return pages


@pytest.mark.parametrize(
    ("order", "expected"),
    [
        ("", "1/ 2/ 3/ a b c d"),
        ("-name", "3/ 2/ 1/ d c b a"),
        ("size", "1/ 2/ 3/ d a c b"),
        ("-size", "1/ 2/ 3/ b c a d"),
        ("-modified", "1/ 2/ 3/ a b d c"),
    ],
)
def test_the_order_holds_across_pages_in_both_directions(
    api, ui, bucket, monkeypatch, order, expected
):
    monkeypatch.setattr(listing, "PAGE_SIZE", 2)
    monkeypatch.setattr(folders, "MAX_LIMIT", 3)
    sizes = {"1/x": 1, "2/x": 1, "3/x": 1, "c": 9, "d": 1, "b": 10, "a": 9}
    for year, (key, size) in enumerate(sizes.items(), 2001):
        put(api, bucket, key, "x" * size)
        backdate(bucket, year)
    pages = follow(ui, ui.get(f"/ui/buckets/{bucket}/", {"sort": order}), "next")
    assert [name for page in pages for name in names(page)] == expected.split()
    assert [*map(names, follow(ui, pages[-1], "prev"))] == [*map(names, reversed(pages))]


def test_a_list_that_is_too_long_says_that_it_is_not_sorted(api, ui, bucket, monkeypatch):
    monkeypatch.setattr(folders, "MAX_SORTED_ENTRIES", 2)
    for key in ("a", "bb", "ccc"):
        put(api, bucket, key)
    page = ui.get(f"/ui/buckets/{bucket}/?sort=-size", follow=True)
    assert "too long to sort" in page.text
    assert 'aria-sort="descending"' not in page.text
    assert names(ui.get(f"/ui/buckets/{bucket}/?sort=-size&min_size=2")) == ["ccc", "bb"]


def test_search_matches_within_file_names(api, ui, bucket):
    decomposed, odd = "mon e\u0301te\u0301", "a (1) [%_\\.*"
    for key in ("été/other", "été/L'ÉTÉ.jpg", decomposed, odd):
        put(api, bucket, key)
    url = f"/ui/buckets/{bucket}/"
    assert names(ui.get(url, {"q": " Été "})) == [decomposed, "été/L'ÉTÉ.jpg"]
    assert names(ui.get(url, {"q": odd[2:]})) == [odd]


def test_filters_take_units_and_local_times(api, ui, versioned):
    put(api, versioned, "big", "x" * 2000)
    put(api, versioned, "small")
    backdate(versioned, 2005)
    url = f"/ui/buckets/{versioned}/"
    assert names(ui.get(url, {"min_size": "1.5 KiB"})) == ["big"]
    assert 'value="lots"' in ui.get(url, {"min_size": "lots"}).text
    ui.cookies["time_zone"] = "America/Lima"
    assert names(ui.get(url, {"modified_after": "2005-01-01"})) == []
    assert names(ui.get(url, {"at": "2004-12-31T18:59"})) == []
    past = ui.get(url, {"at": "2004-12-31T19:01"})
    assert names(past) == ["big", "small"]
    assert 'value="2004-12-31T19:01:00-05:00"' in past.text


def test_a_selection_is_downloaded(api, ui, bucket):
    for key in ("p/a", "p/b", "p/q/c"):
        put(api, bucket, key)
    url = f"/ui/buckets/{bucket}/zip/?prefix=p/"
    zipped = ui.post(url, {"key": ["p/a", "p/gone"], "folder": "p/q/"}).getvalue()
    assert zipfile.ZipFile(io.BytesIO(zipped)).namelist() == ["q/c", "a", "NOT-INCLUDED.txt"]
    assert ui.post(url, {"key": "p/b"}, follow=True).getvalue() == b"p/b"


def test_a_reader_is_offered_no_changes(api, ui, bucket):
    put(api, bucket, "a")
    reader = logged_in(api.new_user(allow("Get*", "List*")))
    for client, is_offered in ((ui, True), (reader, False)):
        text = "".join(
            client.get(f"/ui/buckets/{bucket}/{path}").text for path in ("", "object/?key=a")
        )
        assert "Download" in text
        for action in ("Upload files", ">Rename", ">Delete", "Edit metadata", "Save tags"):
            assert (action in text) == is_offered, action
