"""Damaged text files of PostgreSQL are renewed, and edited ones are not."""

from objstore_site.embedded import text_files


def test_only_damaged_files_are_renewed(tmp_path):
    (tmp_path / "base/1").mkdir(parents=True)
    for name, text in {
        "base/1/PG_VERSION": "16\n",
        "PG_VERSION": "1",
        "postgresql.conf": "work_mem = tpyo # größer\r\n",
        "postgresql.auto.conf": "a\0",
        "pg_hba.conf": "# only the comments are left",
    }.items():
        (tmp_path / name).write_text(text)

    renewed = {file.name for file in text_files.renew(tmp_path)}

    assert renewed == {"PG_VERSION", "postgresql.auto.conf", "pg_hba.conf", "pg_ident.conf"}
    assert (tmp_path / "PG_VERSION").read_text() == "16\n"
    assert (tmp_path / "postgresql.auto.conf.damaged").read_text() == "a\0"
    assert list(text_files.renew(tmp_path)) == []
