"""`manage.py events add|list|test|remove|failing|dead-letters|retry|discard`."""

from argparse import ArgumentParser
from dataclasses import fields
from typing import Any

from objstore_core.django_helpers.commands import ACTOR, Answer, NounCommand, Options, number
from objstore_features.events import delivery, targets
from objstore_features.events.brokers.files import read_option
from objstore_features.events.brokers.options import OPTIONS
from objstore_features.events.models import EventTarget
from objstore_features.events.senders import Destination


def _add_broker_options(parser: ArgumentParser) -> None:
    for name, option in OPTIONS.items():
        traits: dict[str, Any] = {"choices": option.choices or None}
        if option.is_flag:
            traits = {"action": "store_true"}
        elif option.is_file:
            traits = {"metavar": "FILE"}
        help_text = f"{option.help} For {', '.join(option.kinds)}."
        parser.add_argument(f"--{name.replace('_', '-')}", help=help_text, **traits)


class Command(NounCommand):
    help = "Manage the targets of bucket notifications, and their dead letters."

    def verbs(self) -> None:
        self.verb("list", self.list_targets, "List the targets with their backlog.")
        add = self.verb("add", self.add, "Register a target.")
        remove = self.verb("remove", self.remove, "Remove a target that is no longer used.")
        dead = self.verb("dead-letters", self.dead_letters, "List the events that were given up.")
        failing = self.verb("failing", self.failing, "List the events that are being retried.")
        test = self.verb("test", self.test, "Send a test event now.")
        retry = self.verb("retry", self.resolve, "Queue a target's dead letters again.")
        discard = self.verb("discard", self.resolve, "Delete a target's dead letters.")
        for verb in (add, remove, dead, failing, test, retry, discard):
            verb.add_argument("name", help="The event target's name.")
        add.add_argument(
            "--kind",
            choices=EventTarget.Kind.values,
            default="webhook",
            help="How events are delivered; default %(default)s.",
        )
        add.add_argument(
            "--url",
            required=True,
            type=str.strip,
            help="The URL of the webhook, Redis server or broker.",
        )
        add.add_argument("--secret", help="Signs webhook requests; generated if omitted.")
        add.add_argument(
            "--token", type=str.strip, help="A webhook's bearer token, or a NATS token."
        )
        add.add_argument(
            "--format",
            choices=EventTarget.Format.values,
            help="The format of the messages; default s3.",
        )
        add.add_argument("--stream", help=f"The Redis stream; default {Destination.stream}.")
        add.add_argument("--task", help="The name of the Celery task.")
        add.add_argument("--queue", help=f"The Celery queue; default {Destination.queue}.")
        users = add.add_mutually_exclusive_group()
        users.add_argument("--tenant", help="Only this tenant may use it.")
        users.add_argument(
            "--all-tenants",
            action="store_true",
            help="Every tenant may use it. A new one's default, after asking on a terminal.",
        )
        add.add_argument(
            "--update", action="store_true", help="Redefine a target, keeping its queue."
        )
        _add_broker_options(add)
        remove.add_argument(
            "--force",
            action="store_true",
            help="Remove it even if rules name it, and discard its events.",
        )
        for verb in (dead, failing):
            verb.add_argument(
                "--limit",
                type=number(1, 100_000, int),
                default=100,
                help="The most rows to show; default %(default)s.",
            )

    def list_targets(self, options: Options) -> Answer:
        return [delivery.status(target) for target in EventTarget.objects.order_by("name")]

    def add(self, options: Options) -> Answer:
        given = {one.name: options[one.name] for one in fields(Destination) if options[one.name]}
        for name, option in OPTIONS.items():
            if option.is_file and name in given:
                given[name] = read_option(name, given[name])
        is_decided = options["tenant"] or options["all_tenants"] or options["update"]
        if not is_decided and self.can_ask(options):
            risk = targets.sharing_warning(EventTarget(name=options["name"]))
            self.confirm(f"{risk} Use --tenant to limit it.")
        target, secret = targets.add(
            options["name"],
            options["kind"],
            Destination(**{"url": "", **given}),
            tenant=options["tenant"],
            format=options["format"],
            update=options["update"],
            may_drop_token=options["token"] == "",
            actor=ACTOR,
        )
        if options["all_tenants"] and target.tenant_id:
            target = targets.change(target.name, tenant="", actor=ACTOR)
        if warning := targets.sharing_warning(target):
            self.stderr.write(f"Warning: {warning} Use --tenant to limit it.")
        return {"name": target.name, "arn": target.arn, "secret": secret or None}

    def remove(self, options: Options) -> Answer:
        targets.remove(options["name"], force=options["force"], actor=ACTOR)
        return {"removed": options["name"]}

    def test(self, options: Options) -> Answer:
        targets.send_test(options["name"])
        return {"name": options["name"], "delivered": True}

    def dead_letters(self, options: Options) -> Answer:
        dead = targets.find(options["name"]).delivery_set.filter(dead=True).order_by("id")
        columns = ("id", "bucket", "key", "attempts", "since", "last_error")
        return [dict(row) for row in dead.values(*columns)[: options["limit"]]]

    def failing(self, options: Options) -> Answer:
        events = delivery.failing(targets.find(options["name"])).order_by("id")
        columns = ("id", "bucket", "key", "attempts", "since", "retry_at", "last_error")
        return [dict(row) for row in events.values(*columns)[: options["limit"]]]

    def resolve(self, options: Options) -> Answer:
        action = delivery.retry if options["verb"] == "retry" else delivery.discard
        return {
            "events": action(
                targets.find(options["name"]).delivery_set.all(), options["name"], ACTOR
            )
        }
