"""Print docs/s3-compatibility.md, which the operations table says."""

from typing import Any

from objstore_api.s3 import compat_page
from objstore_core.django_helpers.commands import StoreCommand


class Command(StoreCommand):
    """`manage.py s3_compatibility > docs/s3-compatibility.md`."""

    help = "Print the S3 compatibility page."

    def handle(self, *args: Any, **options: Any) -> None:
        self.stdout.write(compat_page.page(), ending="")
