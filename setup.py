"""Installs `objstore_aliases.pth`, discards an earlier build, and compiles the C extension."""

import shutil
from pathlib import Path

from setuptools import Extension, setup
from setuptools.command.build_py import build_py

START_FILE = "requirements/objstore_aliases.pth"
DEFAULT_BUILD_DIRECTORY = Path("build")
NATIVE_SOURCES = Path("objstore_core/base/c")
NATIVE = Extension(
    "objstore_core.base.c._native",
    sources=sorted(map(str, NATIVE_SOURCES.glob("*.c"))),
    depends=sorted(map(str, NATIVE_SOURCES.glob("*.h"))),
    extra_compile_args=["-O2", "-g0", "-fvisibility=hidden"],
    py_limited_api=True,
    optional=True,  # without a compiler, the installation uses the Python code
)


class BuildWithStartFile(build_py):
    def run(self) -> None:
        # setuptools packs all that is in this directory, including modules that have since moved.
        if Path(self.build_lib).parent == DEFAULT_BUILD_DIRECTORY and Path(self.build_lib).exists():
            shutil.rmtree(self.build_lib)
        super().run()
        # An editable wheel is made of the installation directory instead of the build directory.
        install = self.get_finalized_command("install")
        directory = install.install_lib if self.editable_mode else self.build_lib
        self.copy_file(START_FILE, str(Path(directory, Path(START_FILE).name)))

    def get_source_files(self) -> list[str]:
        return [*super().get_source_files(), START_FILE]


setup(
    cmdclass={"build_py": BuildWithStartFile},
    ext_modules=[NATIVE],
    options={"bdist_wheel": {"py_limited_api": "cp314"}},
)
