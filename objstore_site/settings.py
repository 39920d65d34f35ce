"""Django's names for what `objstore_core.base.config` says. No value is decided here."""

from __future__ import annotations

import secrets
from datetime import timedelta
from pathlib import Path

from objstore_core.base.config import config
from objstore_core.base.io import damaged_files, strict_paths
from objstore_core.base.settings.redis_url import RedisAddress
from objstore_site.addresses import django_database

_config = config()


def _secret_key(file: Path) -> str:
    """The key the runner made, or one for this process alone (commands that sign nothing)."""
    text = damaged_files.read_text(file) if strict_paths.is_file(file) else None
    return (text or "").strip() or secrets.token_urlsafe(48)


BASE_DIR = Path(__file__).resolve().parent.parent
SECRET_KEY = _secret_key(_config.console.secret_key_file)
DEBUG = _config.console.debug
ALLOWED_HOSTS = list(_config.console.allowed_hosts)

INSTALLED_APPS = [
    "objstore_site.processes.admin_app.DeferrableAdminConfig",
    "django.contrib.auth",
    "django.contrib.contenttypes",
    "django.contrib.sessions",
    "django.contrib.messages",
    "django.contrib.staticfiles",
    "axes",
    "django_otp",
    "rest_framework",
    "drf_spectacular",
    "drf_spectacular_sidecar",
    "bootstrap",
    "chartkick.django",
    "django_htmx",
    "lucide",
    "objstore_site",
    "objstore_api.dashboard",
    "objstore_core.jobs",
    "objstore_core.tenants",
    "storage_nodes",
    "objstore_core.kms",
    "objstore_features.namespace",
    "buckets",
    "objects",
    "storage_nodes.journal",
    "objstore_features.activity",
    "objstore_features.cdn",
    "objstore_features.events",
    "objstore_features.audit",
    "objstore_features.inventory",
    "objstore_features.replication",
    "objstore_features.backup",
    "workers",
]

# The implementations of `objstore_core.django_helpers.interfaces`.
POSTGRES_INSTALLATION = "objstore_site.recovery.installation.LocalInstallation"
CLUSTER_MEMBERS = "objstore_site.failover.overview.current"
QUEUE_READ_EVENTS = "objstore_features.events.reads.queue"
TABLE_LOCATIONS = "objstore_features.iceberg.protection.guard_of"
NAMESPACE_DIRECTORY = "objstore_features.namespace.directory.claims"
NAMESPACE_OBJECTS = "objstore_features.namespace.remote_objects"
COMMAND_RUNNER = "objstore_features.namespace.commands.run"
OUTSIDE_PLACES = "workers.helpers.outside.place_names"
SOURCE_STREAM = "objstore_features.switching.reading.SourceStream"
RECORDED_PROBLEMS = "objstore_site.status.records.problems"

# ArrayField and GinIndex work without django.contrib.postgres, whose type lookups would add
# queries to the first connection of each process.
SILENCED_SYSTEM_CHECKS = ["postgres.E005"]

MIDDLEWARE = [
    "django.middleware.security.SecurityMiddleware",
    "objstore_api.dashboard.middleware.SecurityHeaders",
    "django.contrib.sessions.middleware.SessionMiddleware",
    "objstore_site.console.cells.Routing",
    "django.middleware.common.CommonMiddleware",
    "django.middleware.csrf.CsrfViewMiddleware",
    "django.contrib.auth.middleware.AuthenticationMiddleware",
    "django_otp.middleware.OTPMiddleware",
    "objstore_site.console.second_factor.RequireSecondFactor",
    "objstore_site.console.oidc_session.RequireOidcLink",
    "objstore_site.console.second_factor.RequireEnrolment",
    "objstore_site.console.attribution.RequestContextMiddleware",
    "django.contrib.messages.middleware.MessageMiddleware",
    "objstore_site.console.cells.Propagation",
    "django.middleware.clickjacking.XFrameOptionsMiddleware",
    "axes.middleware.AxesMiddleware",
    "objstore_site.console.questions.Unanswered",
]

LOGIN_URL = "/ui/login/"
ROOT_URLCONF = "objstore_site.urls"
ASGI_APPLICATION = "objstore_site.asgi.application"
WSGI_APPLICATION = "objstore_site.wsgi.application"

TEMPLATES = [
    {
        "BACKEND": "django.template.backends.django.DjangoTemplates",
        # First, because it overrides templates of the admin and the API reference.
        "DIRS": [BASE_DIR / "objstore_api" / "dashboard" / "templates"],
        "APP_DIRS": True,
        "OPTIONS": {
            "context_processors": [
                "django.template.context_processors.request",
                "django.contrib.auth.context_processors.auth",
                "django.contrib.messages.context_processors.messages",
            ],
        },
    },
]

DATABASES = {"default": django_database(_config.database)}
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"

AUTH_PASSWORD_VALIDATORS = [
    {"NAME": "django.contrib.auth.password_validation.MinimumLengthValidator"},
    {"NAME": "django.contrib.auth.password_validation.CommonPasswordValidator"},
]

AUTHENTICATION_BACKENDS = [
    "axes.backends.AxesStandaloneBackend",
    "django.contrib.auth.backends.ModelBackend",
    "objstore_site.console.key_backend.KeyBackend",
    "objstore_site.console.directory_backend.DirectoryBackend",
]

# Failed log-ins are counted in the database, for all consoles: by user name, and by address.
AXES_LOCKOUT_PARAMETERS = ["username", "ip_address"]
AXES_FAILURE_LIMIT = _config.console.login_failures
AXES_COOLOFF_TIME = timedelta(seconds=_config.console.lockout_s)
AXES_COOLOFF_MESSAGE = "Too many failed log-ins. Try again later."
AXES_CLIENT_IP_CALLABLE = "objstore_site.console.peers.address"
# What is tried during a lock-out neither prolongs it nor leaves a row.
AXES_RESET_COOL_OFF_ON_FAILURE_DURING_LOCKOUT = False
AXES_DISABLE_ACCESS_LOG = True
AXES_ENABLE_ADMIN = False
AXES_VERBOSE = False
# Not for the logs: some type their password there.
AXES_SENSITIVE_PARAMETERS = ["username"]

LANGUAGE_CODE = "en"
TIME_ZONE = "UTC"
USE_I18N = False
USE_TZ = True

STATIC_URL = "static/"
STATIC_ROOT = _config.home / "static"

CSRF_TRUSTED_ORIGINS = [_config.console.url] if _config.console.url else []
if _config.console.url.startswith("https:"):
    SECURE_PROXY_SSL_HEADER = ("HTTP_X_FORWARDED_PROTO", "https")
if _config.console.url.startswith("https:") or _config.tls.cert_file:
    SESSION_COOKIE_SECURE = CSRF_COOKIE_SECURE = True
SESSION_COOKIE_HTTPONLY = True
SESSION_COOKIE_SAMESITE = "Lax"
SECURE_CONTENT_TYPE_NOSNIFF = True
X_FRAME_OPTIONS = "DENY"

REST_FRAMEWORK = {
    "DEFAULT_AUTHENTICATION_CLASSES": ["rest_framework.authentication.SessionAuthentication"],
    "DEFAULT_PERMISSION_CLASSES": ["rest_framework.permissions.IsAdminUser"],
    "DEFAULT_SCHEMA_CLASS": "objstore_api.rest.openapi.Schema",
}
SPECTACULAR_SETTINGS = {
    "TITLE": "objstore REST API",
    "VERSION": "1",
    "SERVE_AUTHENTICATION": [],
    "SERVE_INCLUDE_SCHEMA": False,
    "SWAGGER_UI_DIST": "SIDECAR",
    "SWAGGER_UI_FAVICON_HREF": "SIDECAR",
    "COMPONENT_SPLIT_REQUEST": True,
    "ENABLE_DJANGO_DEPLOY_CHECK": False,
    # Enumerations stay inline, so equal field names in different resources do not collide.
    "POSTPROCESSING_HOOKS": [],
}

# Logging is set up by each entry point (objstore_core.base.observability.logs), JSON on standard
# error; Django adds nothing.
LOGGING_CONFIG = None

# Celery carries job ids; the row decides. See jobs/ for what a delivery means.
_redis = RedisAddress.parse(_config.redis.url or "unix:///nonexistent")
CELERY_BROKER_URL = _redis.broker_url
CELERY_BROKER_USE_SSL = dict(_redis.tls)
CELERY_BROKER_CONNECTION_RETRY_ON_STARTUP = True
# Shorter than any hang worth waiting for, longer than the longest step between two lease renewals.
CELERY_BROKER_TRANSPORT_OPTIONS = {
    "visibility_timeout": 7200,
    "socket_timeout": 30,
    "socket_keepalive": True,
    "global_keyprefix": "objstore:",
    **_redis.transport_options,
}
CELERY_TASK_TIME_LIMIT = (
    7000  # below the visibility timeout: a delivery is never in two hands for long
)
CELERY_TASK_ACKS_LATE = True
CELERY_TASK_REJECT_ON_WORKER_LOST = True
CELERY_TASK_IGNORE_RESULT = True
CELERY_TASK_STORE_EAGER_RESULT = False
CELERY_TASK_SERIALIZER = "json"
CELERY_ACCEPT_CONTENT = ["json"]
CELERY_WORKER_AUTOSCALER = "workers.runtime.scaling:PoolScaler"
CELERY_WORKER_CONSUMER = "workers.runtime.consumer:ReconnectingConsumer"
# After a reconnect, Celery would prefetch only for the present processes, so no pool could grow.
CELERY_WORKER_ENABLE_PREFETCH_COUNT_REDUCTION = False
CELERY_WORKER_PREFETCH_MULTIPLIER = 1
# Celery kills a new pool process after 4 s by default, which a busy host can exceed every time.
CELERY_WORKER_PROC_ALIVE_TIMEOUT = 60.0
CELERY_WORKER_HIJACK_ROOT_LOGGER = False
CELERY_WORKER_SEND_TASK_EVENTS = False
CELERY_WORKER_CANCEL_LONG_RUNNING_TASKS_ON_CONNECTION_LOSS = False
CELERY_ENABLE_UTC = True
# Jobs a process does on one database connection. To connect, and to plan with nothing known yet,
# costs more than most jobs; what a connection has piled up is given back now and then.
CELERY_DB_REUSE_MAX = 1000
