"""Shows the options of a command under headings in its help."""

from collections.abc import Sequence
from typing import Any

import click

OTHER = "Other options"


class SectionOption(click.Option):
    """An option that is listed under the heading `section`."""

    def __init__(self, names: Sequence[str], *, section: str, **rest: Any) -> None:
        super().__init__(names, **rest)
        self.section = section


class SectionedCommand(click.Command):
    """A command whose help groups options: first by `sections`, then in order of appearance."""

    def __init__(self, *args: Any, sections: Sequence[str] = (), **rest: Any) -> None:
        super().__init__(*args, **rest)
        self.sections = sections

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        records: dict[str, list[tuple[str, str]]] = {section: [] for section in self.sections}
        for parameter in self.get_params(ctx):
            if record := parameter.get_help_record(ctx):
                records.setdefault(getattr(parameter, "section", OTHER), []).append(record)
        for section, listed in records.items():
            with formatter.section(section):
                formatter.write_dl(listed)
        if isinstance(self, click.Group):
            self.format_commands(ctx, formatter)
