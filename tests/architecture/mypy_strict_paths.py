"""A mypy plugin that refuses the methods of `Path` that take an I/O error for a missing file."""

from mypy.plugin import Plugin

REPLACEMENTS = {name: name for name in ("exists", "is_dir", "is_file", "is_symlink", "glob")}
REPLACEMENTS["rglob"] = "descendants"
# Runs in the processes of other projects' tests, and imports nothing of the store.
EXEMPT = "objstore_pytest.py"


class StrictPaths(Plugin):
    def get_method_hook(self, fullname):
        owner, _, name = fullname.rpartition(".")
        if owner not in ("pathlib.Path", "pathlib.PosixPath") or name not in REPLACEMENTS:
            return None

        def refuse(context):
            if not context.api.path.endswith(EXEMPT):
                message = f"Path.{name} hides I/O errors: use strict_paths.{REPLACEMENTS[name]}"
                context.api.fail(message, context.context)
            return context.default_return_type

        return refuse


def plugin(version):
    return StrictPaths
