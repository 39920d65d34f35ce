"""`manage.py feed list|resync|delete`."""

from __future__ import annotations

from objstore_core.django_helpers.commands import ACTOR, Answer, NounCommand, Options
from objstore_core.jobs import feed_status
from storage_nodes.journal import feed


class Command(NounCommand):
    help = "Inspect and manage the consumers of the change feed."

    def verbs(self) -> None:
        self.verb("list", self.list, "List consumers with their state and lag.")
        for verb, handler, description in (
            ("resync", self.resync, "Make a consumer start over from the store's current state."),
            ("delete", self.delete, "Delete the cursor of a consumer that is no longer used."),
        ):
            self.verb(verb, handler, description).add_argument(
                "name", metavar="NAME", help="The consumer's name, from `feed list`."
            )

    def list(self, options: Options) -> Answer:
        return feed_status.consumers()

    def resync(self, options: Options) -> Answer:
        feed.request_resync(options["name"], ACTOR)
        return {"name": options["name"], "resync_requested": True}

    def delete(self, options: Options) -> Answer:
        feed.remove(options["name"], ACTOR)
        return {"name": options["name"], "deleted": True}
