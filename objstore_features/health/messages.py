"""The wording of the lines and messages about problems."""

from __future__ import annotations

import re
import socket
from collections.abc import Sequence
from dataclasses import dataclass

from objstore_core.base import pasteable
from objstore_core.base.config import config
from objstore_features.health.problems import Problem, State

_MAX_LISTED, _MAX_TEXT = 10, 1000
# Where a chat service would see a mention, a tag or a link with a hidden target.
_MARKUP = re.compile(r"@(?=\w)|<(?=\S)|\](?=[(\[])")
_ZERO_WIDTH_SPACE = "\u200b"


@dataclass(frozen=True)
class Message:
    """The fields are arguments of Apprise's `notify`."""

    title: str
    body: str
    notify_type: str


def began_line(one: Problem) -> str:
    text = f"{one.level.capitalize()} [{one.code}]: {_one_line(one.problem)}"
    stop = "" if text.endswith((".", "?", "!")) else "."  # other programs' errors lack it
    return pasteable.text(f"{text}{stop} {_one_line(advice_with_choice(one))}")


def ended_line(one: Problem) -> str:
    return f"Resolved [{one.code}]: {_one_line(one.problem)}"


def advice_with_choice(one: Problem) -> str:
    if not one.is_choice:
        return one.advice
    return f"{one.advice} If this is intended, run `objstore status --acknowledge {one.code}`."


def compose(
    began: Sequence[Problem],
    ended: Sequence[Problem],
    others: Sequence[Problem],
    *,
    has_unconfirmed: bool = False,
) -> Message:
    """`others` are the remaining open problems. With nothing else, the message is a reminder."""
    began, others = (sorted(some, key=lambda one: -one.level.rank) for some in (began, others))
    paragraphs = [*_limited(list(map(began_line, began))), *_limited(list(map(ended_line, ended)))]
    if others:
        paragraphs += ["Also open:"] if paragraphs else []
        paragraphs += _limited(list(map(began_line, others)))
    elif not (began or has_unconfirmed):
        paragraphs.append("No problem is left.")
    subjects = began or ended or others
    summary = ", ".join(list(dict.fromkeys(one.code for one in subjects))[:3])
    if ended and not began:
        return _message(f"resolved: {summary}", paragraphs, "success")
    kind = "warning" if subjects[0].level is State.WARNING else "failure"
    return _message(f"{subjects[0].level if began else 'reminder'}: {summary}", paragraphs, kind)


def test_message() -> Message:
    return _message("test", ["Messages about this store's health will arrive here."], "info")


def _message(summary: str, paragraphs: list[str], kind: str) -> Message:
    host = _one_line(socket.gethostname())
    origin = f"Sent by the store in {_one_line(str(config().home))} on {host}."
    body = _MARKUP.sub(rf"\g<0>{_ZERO_WIDTH_SPACE}", "\n\n".join([*paragraphs, origin]))
    return Message(f"objstore on {host}, {summary}", body, kind)


def _limited(lines: list[str]) -> list[str]:
    if len(lines) <= _MAX_LISTED:
        return lines
    return [*lines[:_MAX_LISTED], f"... and {len(lines) - _MAX_LISTED} more."]


def _one_line(text: str) -> str:
    return "".join(one if one.isprintable() else " " for one in text[:_MAX_TEXT])
