"""`manage.py cdn add|set|list|test|remove|attach|detach|buckets|purge|purges|presign`."""

from __future__ import annotations

import sys
from argparse import ArgumentParser, BooleanOptionalAction
from pathlib import Path

from objects import blocking
from objects.access.requester import Requester, system
from objects.services.presign import MAX_EXPIRES_S
from objects.values.client import ClientInfo
from objstore_core.base.errors import InvalidArgument
from objstore_core.django_helpers.commands import ACTOR, Answer, NounCommand, Options, number
from objstore_features.cdn import registry, service
from objstore_features.cdn.models import Attachment, Cdn
from objstore_features.cdn.origin import MAX_TTL_S

_LISTED = ("name", "kind", "domain", "tenant", "buckets", "queued", "lag_s", "last_error")


class Command(NounCommand):
    help = "Register CDNs, attach buckets to them, and purge their caches."

    def verbs(self) -> None:
        self._cdn_verbs()
        self._bucket_verbs()

    def _cdn_verbs(self) -> None:
        self.verb("list", self.list_cdns, "List the CDNs with their backlog of purges.")
        add = self.verb("add", self.add, "Register a CDN.")
        change = self.verb("set", self.change, "Change a CDN. What is not given stays.")
        test = self.verb("test", self.test, "Send a harmless purge, and check the CDN's settings.")
        remove = self.verb("remove", self.remove, "Remove a CDN that has no buckets.")
        purge = self.verb("purge-all", self.purge_all, "Purge all that a CDN has from this store.")
        history = self.verb("purges", self.purges, "List a CDN's latest purges.")
        for verb in (add, change, test, remove, purge, history):
            verb.add_argument("name", metavar="NAME", help="The CDN's name.")
        add.add_argument(
            "--kind", choices=Cdn.Kind.values, required=True, help="The cache server or provider."
        )
        _definition_options(add, is_new=True)
        _definition_options(change, is_new=False)
        remove.add_argument(
            "--force", action="store_true", help="Detach its buckets without purging them."
        )
        history.add_argument(
            "--limit",
            type=number(1, 100_000, int),
            default=50,
            help="The most rows to show; default %(default)s.",
        )

    def _bucket_verbs(self) -> None:
        self.verb("buckets", self.buckets, "List the attached buckets.")
        attach = self.verb("attach", self.attach, "Serve a bucket through a CDN.")
        detach = self.verb("detach", self.detach, "Stop serving a bucket, and purge it.")
        purge = self.verb("purge", self.purge, "Purge keys, prefixes, or else the whole bucket.")
        presign = self.verb("presign", self.presign, "Make a signed edge URL for an object.")
        for verb in (attach, detach, purge, presign):
            verb.add_argument("bucket", metavar="BUCKET", help="The bucket's name.")
        attach.add_argument("name", metavar="CDN", help="The CDN's name, from `cdn list`.")
        attach.add_argument(
            "--host",
            default="",
            help="The public host name; default: the present one, or BUCKET.DOMAIN.",
        )
        attach.add_argument(
            "--ttl",
            type=number(0, MAX_TTL_S, int),
            default=service.DEFAULT_TTL_S,
            help="Seconds to cache objects without Cache-Control; default %(default)s.",
        )
        purge.add_argument(
            "--key", action="append", default=[], help="A key to purge; may be repeated."
        )
        purge.add_argument(
            "--prefix", action="append", default=[], help="A prefix to purge; may be repeated."
        )
        presign.add_argument("key", metavar="KEY", help="The object's key.")
        presign.add_argument(
            "--access-key", required=True, help="The id of the key whose rights the URL has."
        )
        presign.add_argument(
            "--expires",
            type=number(1, MAX_EXPIRES_S, int),
            default=3600,
            help="The URL's lifetime in seconds; default %(default)s.",
        )

    def list_cdns(self, options: Options) -> Answer:
        rows = [registry.status(cdn) for cdn in Cdn.objects.order_by("name")]
        return rows if options["json"] else [{name: row[name] for name in _LISTED} for row in rows]

    def add(self, options: Options) -> Answer:
        return registry.status(registry.add(options["name"], _definition(options), actor=ACTOR))

    def change(self, options: Options) -> Answer:
        return registry.status(registry.update(options["name"], _definition(options), actor=ACTOR))

    def test(self, options: Options) -> Answer:
        return registry.describe_test(registry.send_test(options["name"]))

    def remove(self, options: Options) -> Answer:
        registry.remove(options["name"], force=options["force"], actor=ACTOR)
        return "Removed the CDN."

    def purge_all(self, options: Options) -> Answer:
        registry.purge_everything(options["name"], actor=ACTOR)
        return "Queued the purge."

    def purges(self, options: Options) -> Answer:
        latest = registry.find(options["name"]).purges.order_by("-id")
        columns = ("created", "host", "scope", "path", "reason", "state", "last_error")
        return [dict(row) for row in latest.values(*columns)[: options["limit"]]]

    def buckets(self, options: Options) -> Answer:
        attached = Attachment.objects.select_related("cdn").order_by("bucket")
        return [{"bucket": one.bucket, **service.describe(one)} for one in attached]

    def attach(self, options: Options) -> Answer:
        given = {"cdn": options["name"], "host": options["host"], "ttl_s": options["ttl"]}
        return service.describe(blocking.call(service.attach, system(), options["bucket"], **given))

    def detach(self, options: Options) -> Answer:
        blocking.call(service.get, system(), options["bucket"])
        blocking.call(service.detach, system(), options["bucket"])
        return "Detached the bucket, and queued its purge."

    def purge(self, options: Options) -> Answer:
        paths = {"keys": options["key"], "prefixes": options["prefix"]}
        blocking.call(service.purge, system(), options["bucket"], **paths)
        return "Queued the purge."

    def presign(self, options: Options) -> Answer:
        who = Requester(options["access_key"], ClientInfo(secure=True))
        signed = blocking.call(
            service.sign_url, who, options["bucket"], options["key"], expires_s=options["expires"]
        )
        return (
            {"url": signed.url, "expires_at": signed.expires_at} if options["json"] else signed.url
        )


def _definition_options(verb: ArgumentParser, *, is_new: bool) -> None:
    verb.add_argument(
        "--url",
        action="append",
        help="The URL of each Varnish or nginx server, or another address of a provider's API.",
    )
    verb.add_argument(
        "--secret-file",
        required=is_new,
        help="Holds the secret that the edge shares with the store; - is standard input.",
    )
    verb.add_argument("--domain", help="Tenants may attach their buckets at BUCKET.DOMAIN.")
    verb.add_argument(
        "--scheme", choices=("http", "https"), help="The scheme of public URLs; default https."
    )
    verb.add_argument(
        "--port",
        type=number(0, 65_535, int),
        help="The port of public URLs, if it is not the scheme's.",
    )
    verb.add_argument("--tenant", help="Only this tenant may use it; default: all tenants.")
    verb.add_argument(
        "--resource-id", help="The Cloudflare zone, Fastly service or CloudFront distribution."
    )
    verb.add_argument(
        "--purge-by-tag",
        action=BooleanOptionalAction,
        help="For CloudFront, invalidate cache tags instead of paths. A change purges everything.",
    )
    verb.add_argument("--api-token-file", help="Holds the API token, or AWS's secret access key.")
    verb.add_argument("--api-key-id", help="For CloudFront, AWS's access key id.")


def _definition(options: Options) -> registry.Definition:
    plain = ("kind", "domain", "scheme", "port", "tenant", "resource_id", "api_key_id")
    return registry.Definition(
        urls=options["url"],
        purge_by_tag=options["purge_by_tag"],
        secret=_read_secret(options["secret_file"]),
        api_token=_read_secret(options["api_token_file"]),
        **{name: options.get(name) for name in plain},
    )


def _read_secret(path: str | None) -> str | None:
    """Secrets come from files, since other users can see a command's arguments."""
    if path is None:
        return None
    try:
        text = sys.stdin.read() if path == "-" else Path(path).expanduser().read_text("utf-8-sig")
    except (OSError, UnicodeError) as error:
        reason = getattr(error, "strerror", "it is not text")
        raise InvalidArgument(f"The file with the secret cannot be read: {reason}.") from None
    if not text.strip():
        raise InvalidArgument("The file with the secret is empty.")
    return text
