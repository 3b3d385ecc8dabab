#!/usr/bin/env python3
"""Write docs/reference/cli.md from the help texts of the command line.

scripts/generate_cli_reference.py           rewrite the page
scripts/generate_cli_reference.py --check   fail if the committed page is stale
"""

import argparse
import inspect
import re
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path

import click

from podling.cli.main import main as podling
from podling.cli.shared.sections import SectionedCommand

PAGE = Path(__file__).resolve().parents[1] / "docs/reference/cli.md"
HEADER = """\
# Command reference

<!-- Written by scripts/generate_cli_reference.py. Edit the help texts, then run it again. -->

This page is made from `podling COMMAND --help` and `podling up --help-all`. An option that
several commands share is described once. Commands that work on a cluster accept `--dir` before or
after their name.

A file that a command reads whole may have 64 MiB. The exceptions are scenarios (1 MiB), kind's
configuration (256 KiB), a drill's request body (16 KiB), manifests (128 MiB) and the report for
`--continue-from` (256 MiB)."""
ESCAPED = {"*": r"\*", "\\": r"\\", "<": "&lt;"}
"""GitHub also accepts a backslash before `<`, but the site would show it."""


ONLY_NAMED = (
    "podling store",
    "podling store snapshot restore",
    "podling store snapshot save",
    "podling apiserver",
    "podling kubelet",
    "podling runtime",
    "podling chaos api add",
    "podling conformance",
    "podling simulate cluster",
    "podling simulate databases",
    "podling simulate store",
)
"""The commands whose options the page only names: they run single components, serve to test
Podling itself, or are described on another page."""
EXPLAINED_IN = {
    "podling deploy": "deploy.md",
    "podling project env": "releases.md#variables",
    "podling ui": "ui.md",
    "podling image": "images.md",
    "podling image pack": "mapping.md#packed-projects",
    "podling explore": "../guide/explore.md",
    "podling preview": "../guide/preview.md",
    "podling chaos api add": "api-faults.md",
    "podling chaos damage-disk": "faults.md#break-a-disk",
    "podling chaos drill": "drills.md",
    "podling clock": "clock.md",
    "podling clock advance": "clock.md#commands-python-and-http",
    "podling snapshot": "in-memory.md#snapshots",
    "podling snapshot restore": "in-memory.md#snapshots",
    "podling envtest": "envtest.md",
    "podling machine add-kubelet": "../guide/growing.md#to-real-nodes",
    "podling machine remove": "../guide/machines.md#replacing-a-machine",
    "podling upgrade": "../guide/operating.md#upgrading",
    "podling volume move": "storage.md#moves",
    "podling volume recover": "storage.md#recovery",
}
"""The pages that have the rest of a command's help. This one keeps its summary and exit status."""
RESTARTS = re.compile(r" A change restarts ([^.]+)\.")

Row = tuple[str, str]
"""An option as it is typed, and its description."""


def render(command: click.Command, name: str) -> str:
    """Return the whole page, with a section for `command` and for each visible subcommand."""
    blocks = _blocks(click.Context(command, info_name=name), {})
    return "\n\n".join([HEADER, *blocks]) + "\n"


def _blocks(context: click.Context, described: dict[Row, str]) -> Iterator[str]:
    """Yield a command's blocks. `described` links each option so far to its first command."""
    command = context.command
    yield f"{'##' if context.command_path.count(' ') < 2 else '###'} {context.command_path}"
    if any(isinstance(each, click.Argument) for each in command.params):
        pieces = [each for each in command.collect_usage_pieces(context) if each != "[OPTIONS]"]
        yield f"Arguments: `{' '.join(pieces)}`"
    yield from _description(context)
    if context.command_path in ONLY_NAMED:
        flags = _flags(row for rows in _options(context).values() for row in rows)
        yield f"Its `--help` describes the options {flags}."
    else:
        yield from _option_blocks(context, described)
    yield from _paragraphs(command.epilog)
    for child in _children(context):
        yield from _blocks(child, described)


def _description(context: click.Context) -> list[str]:
    paragraphs = list(_paragraphs(context.command.help))
    if page := EXPLAINED_IN.get(context.command_path):
        statuses = [each for each in paragraphs if each.startswith("The exit status")]
        return [f"{paragraphs[0]} See the [details]({page}).", *statuses]
    return paragraphs


def _option_blocks(context: click.Context, described: dict[Row, str]) -> Iterator[str]:
    """Describe the new options, and then name the shared ones and those that restart processes."""
    shared: dict[str, list[Row]] = {}
    restarting: dict[str, list[Row]] = {}
    for section, rows in _options(context).items():
        lines = []
        for row in rows:
            if row in described:
                shared.setdefault(described[row], []).append(row)
            elif section and not isinstance(context.command, SectionedCommand):
                # Such a command has headings only on the settings that it shares with `up`.
                shared.setdefault("[`up`](#podling-up)", []).append(row)
            else:
                described[row] = _link(context)
                if found := RESTARTS.search(row[1]):
                    restarting.setdefault(found[1], []).append(row)
                lines.append(f"* `{row[0]}`: {RESTARTS.sub('', row[1])}")
        if lines:
            yield "\n".join([f"**{section}**\n", *lines] if section else lines)
    for processes, rows in restarting.items():
        yield f"A change of {_flags(rows, 'or')} restarts {processes}."
    if shared:
        parts = (f"{_flags(rows)} as in {link}" for link, rows in shared.items())
        yield f"It takes {', and '.join(parts)}."


def _children(context: click.Context) -> Iterator[click.Context]:
    if isinstance(context.command, click.Group):
        for name in context.command.list_commands(context):
            command = context.command.get_command(context, name)
            if command is not None and not command.hidden:
                yield click.Context(command, parent=context, info_name=name)


def _options(context: click.Context) -> dict[str, list[Row]]:
    """Return the visible options by heading, in the order of `--help`."""
    sections: dict[str, list[Row]] = {each: [] for each in getattr(context.command, "sections", ())}
    default = "Other options" if sections else ""
    for parameter in context.command.params:
        is_repeated = parameter.opts == ["--dir"] and context.parent is not None
        is_option = isinstance(parameter, click.Option)
        if is_option and not is_repeated and (record := parameter.get_help_record(context)):
            rows = sections.setdefault(getattr(parameter, "section", default), [])
            rows.append((record[0], _prose(record[1])))
    return {section: rows for section, rows in sections.items() if rows}


def _paragraphs(text: str | None) -> Iterator[str]:
    """Follow click: a form feed ends the help, and a backspace keeps a paragraph's line breaks."""
    for paragraph in inspect.cleandoc(text or "").partition("\f")[0].split("\n\n"):
        if paragraph.startswith("\b\n"):
            yield "```text\n" + paragraph.removeprefix("\b\n") + "\n```"
        elif paragraph.strip():
            yield _prose(paragraph)


def _prose(text: str) -> str:
    """Return the text on one line, with Markdown's special characters escaped outside code."""
    pattern = r"`[^`]*`|[*<\\]"
    return re.sub(pattern, lambda found: ESCAPED.get(found[0], found[0]), " ".join(text.split()))


def _link(context: click.Context) -> str:
    name = context.command_path.partition(" ")[2]
    return f"[`{name}`](#{context.command_path.replace(' ', '-')})"


def _flags(rows: Iterable[Row], conjunction: str = "and") -> str:
    *others, last = (f"`{flag}`" for term, _ in rows for flag in re.findall(r"--[\w-]+", term))
    return f"{', '.join(others)} {conjunction} {last}" if others else last


def main() -> None:
    parser = argparse.ArgumentParser(description="Write the command reference.")
    parser.add_argument("--check", action="store_true", help="fail if the page is stale")
    check = parser.parse_args().check
    page = render(podling, "podling")
    if not check:
        PAGE.write_text(page)
    elif not PAGE.exists() or PAGE.read_text() != page:
        sys.exit(f"{PAGE} is stale; run: .venv/bin/python scripts/generate_cli_reference.py")


if __name__ == "__main__":
    main()
