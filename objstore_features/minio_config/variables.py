"""Translating MinIO's variables into settings. Messages name variables, and never their values."""

from __future__ import annotations

import re
from collections.abc import Mapping
from pathlib import Path

from objstore_core.base.complaint import Complaint
from objstore_core.base.io import strict_paths
from objstore_core.base.settings.sources import RawValue, is_service_link
from objstore_core.kms.names import KEY_NAME
from objstore_features.minio_config import brokers, identity, webhooks

_MAX_FILE_BYTES = 1 << 20
_SETTINGS = {
    "MINIO_REGION_NAME": "OBJSTORE_S3_REGION",
    "MINIO_REGION": "OBJSTORE_S3_REGION",
    "MINIO_SITE_REGION": "OBJSTORE_S3_REGION",
    "MINIO_DOMAIN": "OBJSTORE_S3_DOMAINS",
    "MINIO_SERVER_URL": "OBJSTORE_S3_URL",
    "MINIO_BROWSER_REDIRECT_URL": "OBJSTORE_CONSOLE_URL",
    "MINIO_API_CORS_ALLOW_ORIGIN": "OBJSTORE_S3_DEFAULT_CORS_ORIGINS",
    "MINIO_KMS_AUTO_ENCRYPTION": "OBJSTORE_ENCRYPTION_ALWAYS",
    "MINIO_COMPRESSION_ENABLE": "OBJSTORE_CODING_COMPRESSION",
}
# The older names count only without the newer ones.
_USER = ("MINIO_ROOT_USER", "MINIO_ACCESS_KEY")
_PASSWORD = ("MINIO_ROOT_PASSWORD", "MINIO_SECRET_KEY")
_KMS_KEY = ("MINIO_KMS_SECRET_KEY", "MINIO_KMS_SECRET_KEY_FILE")
_READ = {
    *_KMS_KEY,
    *_SETTINGS,
    *(f"{name}{suffix}" for name in (*_USER, *_PASSWORD) for suffix in ("", "_FILE")),
    *("MINIO_CONFIG_ENV_FILE", "MINIO_VOLUMES", "MINIO_OPTS", "MINIO_BROWSER"),
    *("MINIO_ADDRESS", "MINIO_CONSOLE_ADDRESS", "MINIO_CONFIG", "MINIO_DEFAULT_BUCKETS"),
}
# Starting without these would protect less than the operator believes.
_PROTECTIVE = {
    "MINIO_KMS_": "give each bucket a default encryption",
    "MINIO_IDENTITY_": "set up logins with `objstore identity --help` or `objstore user`",
    "MINIO_POLICY_": "write the rules with `objstore policy --help`",
    "MINIO_CERT_PASSWD": "remove the passphrase from the private key",
}
_ASSIGNMENT = re.compile(r"(?:export\s+)?([A-Za-z_]\w*)\s*=\s*(.*)")


def gather(environment: Mapping[str, str]) -> dict[str, str]:
    """MinIO's variables that have a value. Those of MINIO_CONFIG_ENV_FILE take precedence."""
    found = dict(environment)
    if file := found.get("MINIO_CONFIG_ENV_FILE"):
        for number, line in enumerate(_text(Path(file), "MINIO_CONFIG_ENV_FILE").splitlines(), 1):
            if not (line := line.strip()) or line.startswith("#"):
                continue
            if not (match := _ASSIGNMENT.fullmatch(line)):
                raise Complaint(f"Line {number} of {file} is not NAME=VALUE.")
            quoted = re.fullmatch(r"""(["'])(.*)\1(\s+#.*)?""", match[2])
            found[match[1]] = quoted[2] if quoted else match[2]
    return {
        name: value
        for name, value in found.items()
        if name.startswith("MINIO_") and value and not is_service_link(name, value)
    }


def is_off(value: str | None) -> bool:
    return (value or "").strip().lower() in ("off", "false", "no", "0", "disabled")


def settings(variables: Mapping[str, str]) -> dict[str, RawValue]:
    """The settings that the variables stand for. Refuses those that protect something."""
    for name, value in variables.items():
        if name in _KMS_KEY or name in _SETTINGS:
            continue
        for start, advice in _PROTECTIVE.items():
            if name.startswith(start) and not (is_off(value) or identity.is_accepted(name)):
                raise Complaint(f"{name} is not supported. Remove it, and {advice}.")
    if is_off(variables.get("MINIO_API_ROOT_ACCESS")):
        raise Complaint(
            "MINIO_API_ROOT_ACCESS is not supported. Remove it, and disable the root key with"
            " `objstore key disable KEY`."
        )
    found = {
        ours: RawValue(variables[name], name)
        for name, ours in _SETTINGS.items()
        if name in variables
    }
    if any((webhooks.enabled(variables), brokers.enabled(variables))):
        found["OBJSTORE_MINIO_WEBHOOKS"] = RawValue("true", "MINIO_NOTIFY_*_ENABLE")
    user, password = _credential(variables, _USER), _credential(variables, _PASSWORD)
    if user and password:
        if len(user.text) < 3 or len(password.text) < 8:
            raise Complaint("The root user needs at least 3 characters, and its password 8.")
        found |= dict.fromkeys(("OBJSTORE_ROOT_ACCESS_KEY", "OBJSTORE_ADMIN_USER"), user)
        found |= dict.fromkeys(("OBJSTORE_ROOT_SECRET_KEY", "OBJSTORE_ADMIN_PASSWORD"), password)
    elif user or password:
        raise Complaint("Set both MINIO_ROOT_USER and MINIO_ROOT_PASSWORD.")
    if key := _credential(variables, _KMS_KEY[:1]):
        name, _, secret = key.text.partition(":")
        if not (KEY_NAME.fullmatch(name) and re.fullmatch(r"[+/A-Za-z0-9]{43}=", secret)):
            raise Complaint(
                "MINIO_KMS_SECRET_KEY must be NAME:KEY. The name has up to 64 letters, digits,"
                " dots, hyphens and underscores, and the key is 32 bytes in Base64."
            )
        found["OBJSTORE_KMS_IMPLIED_KEY"] = RawValue(name, _KMS_KEY[0])
        found["OBJSTORE_KMS_SECRET"] = RawValue(secret, _KMS_KEY[0])
    if identity.sources(variables):
        found["OBJSTORE_MINIO_IDENTITY"] = RawValue("true", "MINIO_IDENTITY_*")
    return found


def with_kms_key(variables: Mapping[str, str]) -> dict[str, str]:
    """With the key itself, if a file holds it."""
    key = _credential(variables, _KMS_KEY[:1])
    return {**variables, _KMS_KEY[0]: key.text if key else ""}


def ignored(variables: Mapping[str, str]) -> list[str]:
    unread = variables.keys() - _READ - brokers.used(variables)
    return sorted(
        one for one in unread if not (identity.is_used(one) or webhooks.is_used(one, variables))
    )


def _credential(variables: Mapping[str, str], names: tuple[str, ...]) -> RawValue | None:
    for name in names:
        if file := variables.get(f"{name}_FILE"):
            # A bare name may be that of a Docker secret.
            path = Path(file) if strict_paths.exists(Path(file)) else Path("/run/secrets", file)
            return RawValue(_text(path, f"{name}_FILE").strip(), f"{name}_FILE")
        if name in variables:
            return RawValue(variables[name], name)
    return None


def _text(path: Path, variable: str) -> str:
    try:
        with path.open("rb") as file:
            content = file.read(_MAX_FILE_BYTES + 1)
        is_utf16 = content.startswith((b"\xff\xfe", b"\xfe\xff"))
        text = content.decode("utf-16" if is_utf16 else "utf-8-sig")
    except OSError as error:
        raise Complaint(f"{variable}: {path} cannot be read: {error.strerror}.") from None
    except UnicodeError:
        raise Complaint(f"{variable}: {path} is not UTF-8 text.") from None
    if len(content) > _MAX_FILE_BYTES or "\0" in text:
        raise Complaint(f"{variable}: {path} is not a text file of at most 1 MiB.")
    return text
