"""`manage.py usage daily`."""

from __future__ import annotations

from datetime import date

from objstore_core.base.errors import InvalidArgument, NoSuchEntity
from objstore_core.django_helpers.commands import Answer, NounCommand, Options
from objstore_core.tenants.models import Tenant
from objstore_features.activity import daily


class Command(NounCommand):
    help = "Show requests and bytes by day."

    def verbs(self) -> None:
        verb = self.verb("daily", self.daily, "List the requests and bytes of each bucket by day.")
        verb.add_argument(
            "--since",
            type=date.fromisoformat,
            metavar="DAY",
            help="The first day, such as 2026-01-31.",
        )
        verb.add_argument(
            "--until", type=date.fromisoformat, metavar="DAY", help="The last day to include."
        )
        verb.add_argument("--tenant", help="Only this tenant's traffic.")
        verb.add_argument("--bucket", help="Only this bucket's traffic.")
        verb.add_argument(
            "--by",
            choices=("bucket", "tenant"),
            default="bucket",
            help="What each row sums up; default %(default)s.",
        )
        verb.add_argument("--csv", action="store_true", help="Print CSV with a heading.")

    def daily(self, options: Options) -> Answer:
        if options["csv"] and options["json"]:
            raise InvalidArgument("Choose either --csv or --json.")
        tenants = Tenant.objects.all()
        if options["tenant"] and not (tenants := tenants.filter(name=options["tenant"])):
            raise NoSuchEntity(f"There is no tenant {options['tenant']}.")
        selection = daily.Selection(
            tenants=tenants,
            since=options["since"],
            until=options["until"],
            bucket=options["bucket"],
            by_bucket=options["by"] == "bucket",
        )
        if options["csv"]:
            return "".join(daily.as_csv(selection)).replace("\r\n", "\n")
        return [row | {"day": str(row["day"])} for row in daily.all_rows(selection)]
