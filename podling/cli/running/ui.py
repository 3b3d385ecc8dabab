"""The command `podling ui`."""

import asyncio
import gc
import logging
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import click

from podling.aiokit.concurrency import components
from podling.aiokit.files import output_files
from podling.cli.shared.options import directory
from podling.cli.shared.value_types import UserPath
from podling.cluster.layout import Layout
from podling.kube.client import kubeconfig
from podling.kube.client.kubeconfig import Kubeconfig
from podling.tools.ui import export, server, session

COLLECT_AFTER = (200_000, 20, 50)
"""With Python's own thresholds, collecting garbage takes longer than decoding a large cluster."""
RECENT = (
    "The store keeps only the last five to ten minutes. To save all that an open page shows, press "
    "Export in its timeline."
)


@click.command()
@directory
@click.option(
    "--kubeconfig",
    "path",
    type=UserPath(exists=True, dir_okay=False, path_type=Path),
    help="Kubeconfig whose user reads the cluster (default: that of the cluster in --dir).",
)
@click.option(
    "--port",
    type=click.IntRange(0, 65535),
    default=0,
    metavar="PORT",
    help="Port on 127.0.0.1 at which to serve the page (default: a free one).",
)
@click.option("--read-only", is_flag=True, help="Leave out the buttons that inject faults.")
@click.option("--no-browser", is_flag=True, help="Only print the link, and do not open it.")
@click.option(
    "--export",
    "target",
    type=UserPath(dir_okay=False, path_type=Path),
    metavar="FILE.html",
    help="Write the timeline to this file and exit, instead of serving the page.",
)
@click.pass_obj
def ui(
    layout: Layout,
    path: Path | None,
    port: int,
    read_only: bool,
    no_browser: bool,
    target: Path | None,
) -> None:
    """Show the cluster live in the browser.

    The page has the findings of `podling status`, Raft, workloads, writes and traffic. The link
    contains a token, and whoever has it can see what you can. Stop with Ctrl-C.
    """
    if path is None and not layout.kubeconfig.exists():
        raise click.ClickException(f"no cluster in {layout.root}; make one with: podling up")
    try:
        config = kubeconfig.load(path or layout.kubeconfig)
    except kubeconfig.KubeconfigError as error:
        raise click.ClickException(str(error)) from None
    # The page tells when the cluster is down or refuses. Clients would warn of that here too.
    logging.getLogger("podling.kube").setLevel(logging.ERROR)
    gc.freeze()
    gc.set_threshold(*COLLECT_AFTER)
    own = session.own_layout(config, layout)
    if target is not None:
        _export(config, own, target)
    else:
        components.run_process(_serve(config, own, port, read_only=read_only, opens=not no_browser))


def _export(config: Kubeconfig, layout: Layout | None, target: Path) -> None:
    try:
        written, left_out = asyncio.run(export.write(config, layout, target, title=config.server))
    except OSError as error:
        raise click.ClickException(f"cannot write {target}: {error.strerror}") from None
    message = f"wrote {written} writes to {target}\n{' '.join(filter(None, (left_out, RECENT)))}"
    click.echo(message, err=output_files.is_standard_output(target))


async def _serve(
    config: Kubeconfig, layout: Layout | None, port: int, *, read_only: bool, opens: bool
) -> int:
    stop = asyncio.Event()
    for number in (signal.SIGINT, signal.SIGTERM):
        asyncio.get_running_loop().add_signal_handler(number, stop.set)
    async with (
        session.opened(config, layout) as opened,
        server.serving(opened, port, read_only=read_only) as links,
    ):
        click.echo(f"the cluster is shown at {links.page}")
        if opens:
            _open(links.once)
        await stop.wait()
    return 0


def _open(link: str) -> None:
    """Without a display, Python would start a text browser in this terminal."""
    is_mac = shutil.which("osascript") is not None
    if is_mac or any(map(os.environ.get, ("DISPLAY", "WAYLAND_DISPLAY", "BROWSER"))):
        subprocess.run(
            ["/bin/sh", "-c", '"$@" &', "sh", sys.executable, "-I", "-m", "webbrowser", "-t", link],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
            check=False,
        )
