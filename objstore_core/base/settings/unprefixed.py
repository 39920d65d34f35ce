"""The variables without our prefix that we or a library read. `*` stands for any text."""

from __future__ import annotations

from fnmatch import fnmatchcase

# `OBJSTORE_ENV_PGPASSWORD` sets `PGPASSWORD` for the store alone.
PASS_PREFIX = "OBJSTORE_ENV_"

# By reader. In a shared environment these are meant for an application.
APPLICATION = {
    "objstore": "DATABASE_URL REDIS_URL",
    "libpq and psycopg": "PG* PSYCOPG_*",
    "Django": "DJANGO_*",
    "Celery": (
        "CELERY_* C_* APP BROKER_URL RESULT_BACKEND LOADER CONFIG_MODULE SKIP_CHECKS NOSETPS"
        " AUTOSCALE_KEEPALIVE FORKED_BY_MULTIPROCESSING MP_LOG MP_MAIN_FILE TIMER_DEBUG"
        " USE_FAST_LOCALS"
    ),
    "kombu and billiard": (
        "KOMBU_* DISABLE_TRACEBACKS PICKLE_PROTOCOL REMAP_SIGTERM MULTIPROCESSING_FORKING_DISABLE"
    ),
    "uvicorn, aiohttp and Strawberry": "WEB_CONCURRENCY FORWARDED_ALLOW_IPS AIOHTTP_* STRAWBERRY_*",
    "The Prometheus client": "PROMETHEUS_* prometheus_multiproc_dir",
    "HTTP clients": "NETRC SSLKEYLOGFILE",
    "The Vault client": "VAULT_*",
    "boto3": "AWS_PROFILE AWS_DEFAULT_PROFILE AWS_S3_SESSION_PROFILE AWS_ENDPOINT_URL*",
}

# By purpose. These describe the machine, and apply to every store.
MACHINE = {
    "Paths, locale and terminal": "PATH HOME TMPDIR TEMP TMP TZ LANG LC_* TERM COLUMNS NO_COLOR",
    "Python and native libraries": "PYTHON* LD_* MALLOC_* OPENSSL_* LLVMLITE_* ARROW_* SPT_*",
    "Outbound proxies, also in lower case": "HTTP_PROXY HTTPS_PROXY ALL_PROXY NO_PROXY",
    "Certificate authorities": "SSL_CERT_FILE SSL_CERT_DIR REQUESTS_CA_BUNDLE CURL_CA_BUNDLE",
    "Credentials and options that a tier or backup destination leaves unset": (
        "AWS_* BOTO_* AZURE_* GOOGLE_* SSH_AUTH_SOCK"
    ),
    "The download of the servers": "RATTLER_* CONDA_OVERRIDE_* XDG_CACHE_HOME",
}


def is_for_application(name: str) -> bool:
    """Whether a store that `objstore server` created ignores this variable."""
    return any(fnmatchcase(name, one) for names in APPLICATION.values() for one in names.split())
