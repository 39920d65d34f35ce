"""What pyproject.toml cannot do: install `objstore_aliases.pth`, and discard an earlier build."""

import shutil
from pathlib import Path

from setuptools import setup
from setuptools.command.build_py import build_py

START_FILE = "requirements/objstore_aliases.pth"
DEFAULT_BUILD_DIRECTORY = Path("build/lib")


class BuildWithStartFile(build_py):
    def run(self) -> None:
        # setuptools packs all that is in this directory, including modules that have since moved.
        if Path(self.build_lib) == DEFAULT_BUILD_DIRECTORY and DEFAULT_BUILD_DIRECTORY.exists():
            shutil.rmtree(DEFAULT_BUILD_DIRECTORY)
        super().run()
        # An editable wheel is made of the installation directory instead of the build directory.
        install = self.get_finalized_command("install")
        directory = install.install_lib if self.editable_mode else self.build_lib
        self.copy_file(START_FILE, str(Path(directory, Path(START_FILE).name)))

    def get_source_files(self) -> list[str]:
        return [*super().get_source_files(), START_FILE]


setup(cmdclass={"build_py": BuildWithStartFile})
