"""Secrets that a file names instead of holding them: `{file: PATH}` and `{env: VARIABLE}`."""

from __future__ import annotations

from pathlib import Path

from objstore_core.base.config import environment
from objstore_site.declarations.source import InvalidFile, Json, Location, Source, read_text

# Fields of these names take a reference, and are never printed or exported.
SECRET_FIELDS = frozenset(
    {"secret_key", "secret", "token", "url", "password", "client_key", "credentials"}
)
# Certificates take a reference too, but are no secret.
REFERENCE_FIELDS = SECRET_FIELDS | {"ca_cert", "client_cert"}


def load(path: Path) -> Source:
    """The file, with each reference replaced by its secret."""
    source = Source(path)
    _resolve(source, source.content, ())
    return source


def _resolve(source: Source, mapping: Json, location: Location) -> None:
    for name, value in mapping.items():
        if not isinstance(value, dict):
            continue
        if name in REFERENCE_FIELDS and list(value) in (["file"], ["env"]):
            try:
                mapping[name] = _read(value, source.path.parent)
            except InvalidFile as error:
                raise InvalidFile(source.describe((*location, name), str(error))) from None
        else:
            _resolve(source, value, (*location, name))


def _read(reference: Json, directory: Path) -> str:
    if "env" in reference:
        text = environment().get(str(reference["env"]), "")
        problem = f"The variable {reference['env']} is empty or not set."
    else:
        text = read_text(directory / str(reference["file"]))
        problem = f"The file {reference['file']} is empty."
    if not (secret := text.rstrip("\r\n")):
        raise InvalidFile(problem)
    return secret
