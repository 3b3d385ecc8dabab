"""The command `podling project logs`."""

import sys
from contextlib import aclosing
from datetime import datetime
from typing import TYPE_CHECKING, Any

import click

from podling.aiokit.text.terminal_text import one_line
from podling.aiokit.timing import durations
from podling.aiokit.timing.clock import system_wall_clock
from podling.cli.shared import releases
from podling.cli.shared.options import output_format

if TYPE_CHECKING:
    from podling.cluster.project_logs import Line
    from podling.kube.client.client import Client

FOLLOWED_TAIL = 100


def _unix_time(_: click.Context, __: click.Parameter, text: str | None) -> float | None:
    if text is None:
        return None
    try:
        try:
            return max(0.0, system_wall_clock() - durations.parse_option(text))
        except ValueError:
            return max(0.0, datetime.fromisoformat(text).timestamp())
    except ValueError, OverflowError:
        raise click.BadParameter(
            f"{text!r} is neither a duration such as 2h or 3d, nor a time such as 2026-01-31T14:30"
        ) from None


def _text(_: click.Context, __: click.Parameter, text: str) -> str:
    if any("\ud800" <= each <= "\udfff" for each in text):
        raise click.BadParameter("it is not UTF-8")
    return text


@click.command()
@releases.cluster
@releases.project_name
@click.argument("service", default="", callback=_text)
@click.option(
    "--since",
    callback=_unix_time,
    metavar="WHEN",
    help="Begin this long ago, such as 2h or 3d, or at a time such as 2026-01-31T14:30, which is "
    "local unless it has a zone. By default, begin with the oldest line.",
)
@click.option(
    "--release",
    type=click.IntRange(1, 1 << 31),
    metavar="N",
    help="Show only the pods of this release, even if it has failed. By default, show all.",
)
@click.option(
    "--search",
    default="",
    callback=_text,
    metavar="TEXT",
    help="Show only the lines that contain exactly this text.",
)
@click.option(
    "--tail",
    type=click.IntRange(0),
    metavar="N",
    help=f"Show only the last N lines. The default is all, or {FOLLOWED_TAIL} if --follow is given "
    "without --since.",
)
@click.option("-f", "--follow", is_flag=True, help="Keep printing new lines, also of new pods.")
@output_format
@releases.reported()
def logs(name: str, service: str, output: str, **options: Any) -> None:
    """Print the logs of a project's present and former pods.

    The lines of all machines are merged in time order. Machines keep them for two weeks. A line
    that begins with `!` says which lines are missing, and why.

    \b
    podling project logs shop web --since 2h
    podling project logs shop --release 7 --search Traceback
    """
    import msgspec

    from podling.aiokit.concurrency.own_threads import in_own_thread
    from podling.cluster import project_logs
    from podling.deploy import model
    from podling.kube.objects.errors import NotFound

    if options["follow"] and options["since"] is None and options["tail"] is None:
        options["tail"] = FOLLOWED_TAIL
    given = {option: value for option, value in options.items() if value is not None}
    query = project_logs.Query(model.service_name(service) or service, **given)
    encode = msgspec.json.Encoder().encode_lines if output == "json" else _as_text

    async def show(client: Client) -> None:
        try:
            async with aclosing(project_logs.read(client, name, query)) as batches:
                async for lines in batches:
                    await in_own_thread(_write, encode(lines))  # A pager may take its time.
        except NotFound:
            raise click.ClickException(
                "this cluster keeps no logs of projects yet; its administrator must run: "
                "podling upgrade"
            ) from None
        except BrokenPipeError:
            return

    releases.session(name).connected(show)


def _write(data: bytes) -> None:
    """Write without the buffer of `sys.stdout`, which the exit would wait for."""
    with open(sys.stdout.fileno(), "wb", closefd=False) as file:
        file.write(data)


def _as_text(lines: list[Line]) -> bytes:
    rows = (
        f"! {it.time[:23]}Z {it.text}"
        if it.is_mark
        else f"{it.time[:23]}Z {it.pod or it.service} | {it.text}"
        for it in lines
    )
    return "".join(f"{one_line(row)}\n" for row in rows).encode()


COMMANDS: tuple[click.Command, ...] = (logs,)
