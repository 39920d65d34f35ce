"""Tar archives, built in memory."""

import io
import tarfile


def archive(*entries, mode="w"):
    """Each entry is a name, its content, and optionally attributes of its header."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode=mode, errors="surrogateescape") as tar:
        for name, content, *attributes in entries:
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            for attribute, value in dict(*attributes).items():
                setattr(entry, attribute, value)
            tar.addfile(entry, io.BytesIO(content))
    return packed.getvalue()
