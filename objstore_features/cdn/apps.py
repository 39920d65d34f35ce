"""The Django application of CDNs."""

from django.apps import AppConfig


class CdnConfig(AppConfig):
    name = "objstore_features.cdn"
    label = "cdn"
    verbose_name = "CDN"
