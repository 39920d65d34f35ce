"""Installs `objstore_aliases.pth`, which pyproject.toml has no way to do."""

from pathlib import Path

from setuptools import setup
from setuptools.command.build_py import build_py

START_FILE = "requirements/objstore_aliases.pth"


class BuildWithStartFile(build_py):
    def run(self) -> None:
        super().run()
        # An editable wheel is made of the installation directory instead of the build directory.
        install = self.get_finalized_command("install")
        directory = install.install_lib if self.editable_mode else self.build_lib
        self.copy_file(START_FILE, str(Path(directory, Path(START_FILE).name)))

    def get_source_files(self) -> list[str]:
        return [*super().get_source_files(), START_FILE]


setup(cmdclass={"build_py": BuildWithStartFile})
