"""Collects the licences of the virtual environment's packages into its directory `licenses`."""

import json
import shutil
import sys
import sysconfig
from collections.abc import Iterator
from importlib.metadata import PathDistribution
from pathlib import Path

from objstore_core.base.io import strict_paths

PREFIX = Path(sys.prefix)
TARGET = PREFIX / "licenses"
HEADER = """\
Each line gives a package, its version, the licence that it declares, and where it came from.
The texts are in the directory of the same name. For packages of conda-forge, that also has the
build recipe, which names the source archive. Debian's packages have their terms in
/usr/share/doc/*/copyright, and the GNU and Apache licences are in /usr/share/common-licenses.

"""
Row = tuple[str, str, str, str]


def collect_conda() -> Iterator[Row]:
    """Copy the texts from the download cache, because installing a package leaves them there."""
    for file in strict_paths.glob(PREFIX, "*/conda-meta/*.json"):
        record = json.loads(file.read_text())
        name, cached = f"conda/{record['name']}", Path(record["extracted_package_dir"])
        for source, target in (
            ("info/licenses", ""),
            ("share/licenses", ""),
            ("info/recipe", "recipe"),
        ):
            if strict_paths.is_dir(cached / source):
                shutil.copytree(cached / source, TARGET / name / target, dirs_exist_ok=True)
        yield name, record["version"], record.get("license", "not declared"), record["url"]


def collect_python() -> Iterator[Row]:
    """Link to each package's metadata directory, which has its texts."""
    (TARGET / "python").mkdir(parents=True)
    for directory in strict_paths.glob(Path(sysconfig.get_path("purelib")), "*-info"):
        package = PathDistribution(directory)
        name, metadata = f"python/{package.name}", package.metadata
        (TARGET / name).symlink_to(directory)
        classifiers = metadata.get_all("Classifier") or []
        declared = (
            metadata.get_all("License-Expression")
            or [text for text in metadata.get_all("License") or [] if 0 < len(text) < 80]
            or [text.split(" :: ")[-1] for text in classifiers if text.startswith("License")]
            or ["see its text"]
        )
        origin = "this build" if package.name == "objstore" else "PyPI"
        yield name, package.version, ", ".join(declared), origin


if __name__ == "__main__":
    rows = sorted({*collect_conda(), *collect_python()})
    (TARGET / "INDEX").write_text(HEADER + "".join("\t".join(row) + "\n" for row in rows))
