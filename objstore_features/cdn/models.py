"""CDNs, the buckets that are attached to them, and the queue of purges."""

from django.db import models
from django.db.models import Q
from django.db.models.functions import Now

from objstore_core.base.names import new_id
from objstore_core.django_helpers.sealed_columns import sealed
from objstore_core.tenants.models import Tenant


class Cdn(models.Model):
    """A CDN that an operator has registered."""

    class Kind(models.TextChoices):
        VARNISH = "varnish", "Varnish"
        NGINX = "nginx", "nginx"
        CLOUDFLARE = "cloudflare", "Cloudflare"
        FASTLY = "fastly", "Fastly"
        CLOUDFRONT = "cloudfront", "CloudFront"

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    name = models.TextField(unique=True)
    kind = models.TextField(choices=Kind.choices)
    tenant = models.ForeignKey(
        Tenant,
        null=True,
        blank=True,
        on_delete=models.PROTECT,
        db_constraint=False,
        related_name="+",
        help_text="Empty for all tenants.",
    )
    urls = models.JSONField(help_text="Where purges go: each edge server, or the provider's API.")
    resource_id = models.TextField(blank=True, help_text="The zone, service or distribution.")
    purge_by_tag = models.BooleanField(
        default=False, db_default=False, help_text="CloudFront invalidates tags instead of paths."
    )
    domain = models.TextField(blank=True, help_text="Tenants may attach at BUCKET.DOMAIN.")
    scheme = models.TextField(default="https", help_text="Of public URLs.")
    port = models.IntegerField(null=True, blank=True, help_text="Of public URLs, if unusual.")
    # `credentials.Credentials`, encrypted.
    secret = sealed(models.BinaryField(editable=False), "access-key:cdn:{}")
    created = models.DateTimeField(db_default=Now())

    class Meta:
        db_table = "cdn"
        verbose_name = "CDN"

    def __str__(self) -> str:
        return self.name

    def public_url(self, host: str) -> str:
        """The origin at which visitors reach a host name, without a final slash."""
        is_usual = self.port in (None, 443 if self.scheme == "https" else 80)
        return f"{self.scheme}://{host}" + ("" if is_usual else f":{self.port}")


class Attachment(models.Model):
    """A bucket's public host name. It outlives a deleted bucket until its purge is queued."""

    bucket_id = models.UUIDField(primary_key=True)
    bucket = models.TextField()
    cdn = models.ForeignKey(Cdn, on_delete=models.CASCADE, related_name="attachments")
    host = models.TextField(unique=True)
    ttl_s = models.IntegerField(help_text="For objects that name no lifetime of their own.")

    class Meta:
        db_table = "cdn_attachment"

    def __str__(self) -> str:
        return self.host


class Purge(models.Model):
    """One purge for one of a CDN's URLs. It is sent twice, and then kept for a while as history."""

    class Scope(models.TextChoices):
        KEY = "key"
        PREFIX = "prefix"
        BUCKET = "bucket"
        ALL = "all"

    class State(models.TextChoices):
        QUEUED = "queued"
        SENT = "sent", "Sent once"
        DONE = "done"

    cdn = models.ForeignKey(Cdn, on_delete=models.CASCADE, db_index=False, related_name="purges")
    url_index = models.SmallIntegerField()
    bucket_id = models.UUIDField(null=True)
    host = models.TextField(blank=True)
    scope = models.TextField(choices=Scope.choices)
    path = models.TextField(blank=True, help_text="The key or prefix.")
    reason = models.TextField()
    state = models.TextField(choices=State.choices, default=State.QUEUED)
    created = models.DateTimeField(db_default=Now())
    due = models.DateTimeField(db_default=Now(), help_text="Once it is done, when it finished.")
    failures = models.IntegerField(default=0, help_text="Since it was last sent.")
    last_error = models.TextField(blank=True, default="")

    class Meta:
        db_table = "cdn_purge"
        indexes = [
            models.Index(
                fields=["cdn", "url_index", "due"], condition=~Q(state="done"), name="cdn_purge_due"
            ),
            models.Index(fields=["cdn", "id"], name="cdn_purge_history"),
            models.Index(fields=["bucket_id", "id"], name="cdn_purge_of_bucket"),
        ]

    def __str__(self) -> str:
        return f"{self.host}/{self.path}"
