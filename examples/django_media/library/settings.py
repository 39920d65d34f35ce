"""Development settings. boto3 reads the key from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY."""

import os

DEBUG = True
SECRET_KEY = os.environ.get("SECRET_KEY", "for-development-only")
INSTALLED_APPS = ["library"]
ROOT_URLCONF = "library.urls"
TEMPLATES = [{"BACKEND": "django.template.backends.django.DjangoTemplates", "APP_DIRS": True}]
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "db.sqlite3"}}
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"

STORAGES = {
    "default": {
        "BACKEND": "storages.backends.s3.S3Storage",
        "OPTIONS": {
            "endpoint_url": os.environ.get("AWS_ENDPOINT_URL", "http://127.0.0.1:9000"),
            "bucket_name": os.environ.get("MEDIA_BUCKET", "library"),
            "region_name": "us-east-1",
            "addressing_style": "path",
            "signature_version": "s3v4",
        },
    },
}
CELERY_BROKER_URL = os.environ.get("CELERY_BROKER_URL", "redis://127.0.0.1:6379/0")
UPLOAD_PREFIX = "uploads/"
MAX_UPLOAD_BYTES = 100 << 20
