"""The commands, flags, variables and make targets that the documentation names exist."""

import re

import pytest

from objstore_core.base.config import settings
from objstore_core.base.settings.sources import PREFIXED
from objstore_core.base.settings.unprefixed import PASS_PREFIX
from objstore_core.base.version import VERSION
from objstore_site.command_line import tree
from tests.support.repository import REPOSITORY

PAGES = sorted(
    page
    for pattern in ("*.md", "docs/**/*.md", "deploy/*.md", "examples/*/*.md")
    for page in REPOSITORY.glob(pattern)
    if page.name not in ("commands.md", "configuration.md")  # These are generated.
)
# Process titles, constants of a format, and commands of Django and Patroni.
NOT_COMMANDS = re.compile(r"gateway$|node --number|[a-z ]+ 1 ?$|changepassword|cluster patronictl ")


def found(pattern):
    """Each match at the start of a code span, or of a line of a shell example, with its page."""
    for page in PAGES:
        text = page.read_text().replace("\\\n", "")
        blocks = "".join(re.findall(r"```(?:sh|console)\n(.*?)```", text, re.S))
        spans = re.findall(r"`([^`]+)`", re.sub(r"```.*?```", "", text, flags=re.S))
        for line in (*blocks.splitlines(), *spans):
            if match := re.match(rf"[ $]*{pattern}", line):
                yield page.name, match[1]


@pytest.fixture(scope="module")
def commands():
    return tree.commands()


def test_commands_and_their_flags_exist(commands):
    common = tree.settings_flags()

    def exists(line):
        words, choices, arguments = line.split(), commands, list(common)
        while choices and words and re.fullmatch(r"[a-z][\w-]*", words[0]):
            if not (command := choices.get(words.pop(0))):
                return False
            choices, arguments = command.subcommands, arguments + command.arguments
        # After a placeholder such as ROLE, the flags of any subcommand may follow.
        arguments += [one for command in choices.values() for one in command.arguments]
        flags = {"--help", "--version", *(flag for one in arguments for flag in one.flags)}
        return set(re.findall(r"--[\w-]+", line.partition(" -- ")[0])) <= flags

    lines = [one for one in found(r"objstore ([^#|]+)") if not NOT_COMMANDS.match(one[1])]

    assert lines
    assert [(page, line) for page, line in lines if not exists(line)] == []


def test_variables_exist():
    known = {"OBJSTORE_CONFIG", *PREFIXED, *(setting.env for setting in settings())}
    named = {
        name for page in PAGES for name in re.findall(r"OBJSTORE_\w*[A-Z0-9]\b", page.read_text())
    }

    assert {name for name in named - known if not name.startswith(PASS_PREFIX)} == set()


def test_make_targets_exist():
    targets = set(re.findall(r"^([\w-]+):", (REPOSITORY / "Makefile").read_text(), re.M))
    named = {target for _, words in found(r"make ([a-z -]+)") for target in words.split()}

    assert named
    assert named - targets == set()


def test_the_tests_of_the_guarantees_exist():
    named = [name.split("::") for _, name in found(r"(tests/\S+::\w+)")]

    assert named
    assert [one for one in named if f"def {one[1]}(" not in (REPOSITORY / one[0]).read_text()] == []


def test_the_changelog_and_the_chart_have_this_version():
    changelog = (REPOSITORY / "CHANGELOG.md").read_text()

    assert re.search(r"^## ([\d.]+)$", changelog, re.M)[1] == VERSION
    assert (
        f'appVersion: "{VERSION}"' in (REPOSITORY / "deploy/helm/objstore/Chart.yaml").read_text()
    )
