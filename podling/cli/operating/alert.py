"""The command `podling alert`."""

import asyncio
import contextlib
import socket
from collections.abc import Iterator
from http import HTTPStatus

import click
from msgspec.structs import replace

from podling.aiokit.system import ids
from podling.cli.shared.options import directory
from podling.cli.shared.tables import aligned
from podling.cluster.clients.admin_client import AdminClient
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file
from podling.kube.objects.errors import ApiError
from podling.operate.alerts import delivery, messages
from podling.operate.alerts.notifier import WebhookState
from podling.operate.alerts.records import Records, Settings, Webhook
from podling.operate.backups import hold

NONE = "there is no webhook; add one with: podling alert add URL"


@click.group()
def alert() -> None:
    """Tell webhooks when something is wrong."""


@alert.command()
@directory
@click.argument("url")
@click.option(
    "--heartbeat", is_flag=True, help="Call the URL each minute while all is well, instead."
)
@click.pass_obj
def add(layout: Layout, url: str, heartbeat: bool) -> None:
    """Send alerts to URL."""
    if not delivery.is_valid(url):
        raise click.UsageError("URL must begin with https:// or http://, and name a host")
    if cluster_file.load(layout.cluster_file).in_memory:
        raise LauncherError("a cluster in memory sends no alerts")
    with _records(layout) as records:
        settings, version = records.settings()
        names = (each.name for each in settings.webhooks if each.url == url)
        webhook = Webhook(next(names, ids.random_bytes(3).hex()), url, heartbeat)
        others = (each for each in settings.webhooks if each.url != url)
        records.save_settings(replace(settings, webhooks=(*others, webhook)), version)
    click.echo(f"added {webhook!r}; try it with: podling alert test")


@alert.command("list")
@directory
@click.pass_obj
def list_webhooks(layout: Layout) -> None:
    """List the webhooks, without their secret parts."""
    with _records(layout) as records:
        webhooks, accounts = records.settings()[0].webhooks, records.shared()[0].ledger.accounts
    rows = [("NAME", "URL", "GETS", "LAST FAILURE")]
    for each in webhooks:
        gets = "heartbeats" if each.is_heartbeat else "alerts"
        rows.append(
            (each.name, each.site, gets, accounts.get(each.name, WebhookState()).failure or "-")
        )
    click.echo("\n".join(aligned(rows)) if webhooks else NONE)


@alert.command("test")
@directory
@click.pass_obj
def try_webhooks(layout: Layout) -> None:
    """Call every webhook once."""
    with _records(layout) as records:
        webhooks = records.settings()[0].webhooks
    if not webhooks:
        raise LauncherError(NONE)
    message, failed = messages.for_test(socket.gethostname()), 0
    for each in webhooks:
        why = asyncio.run(delivery.call(each.url, None if each.is_heartbeat else message))
        click.echo(f"{each!r}: {why or 'delivered'}")
        failed += bool(why)
    if failed:
        raise LauncherError(f"{failed} of {len(webhooks)} webhook(s) failed")


@alert.command()
@directory
@click.argument("name")
@click.pass_obj
def remove(layout: Layout, name: str) -> None:
    """Remove the webhook with this name or URL."""
    with _records(layout) as records:
        settings, version = records.settings()
        webhook = _named(settings, name)
        kept = tuple(each for each in settings.webhooks if each != webhook)
        records.save_settings(replace(settings, webhooks=kept), version)
    click.echo(f"removed {webhook!r}")
    release_absent_heartbeat(layout)


def remove_heartbeats(layout: Layout) -> None:
    with _records(layout) as records:
        settings, version = records.settings()
        kept = tuple(each for each in settings.webhooks if not each.is_heartbeat)
        if kept != settings.webhooks:
            records.save_settings(replace(settings, webhooks=kept), version)


def release_absent_heartbeat(layout: Layout) -> None:
    """End a restore's hold on the heartbeat if there is none. Raises LauncherError."""
    if hold.load(layout).has_heartbeat:
        with _records(layout) as records:
            if not any(each.is_heartbeat for each in records.settings()[0].webhooks):
                hold.release_heartbeat(layout)


def _named(settings: Settings, name: str) -> Webhook:
    for each in settings.webhooks:
        if name in (each.name, each.url):
            return each
    raise LauncherError("there is no such webhook; see: podling alert list")


@contextlib.contextmanager
def _records(layout: Layout) -> Iterator[Records]:
    if not cluster_file.load(layout.cluster_file).replicas:
        raise LauncherError("this machine has no replica, so run this command on one that has")
    try:
        yield Records(lambda: AdminClient.of(layout))
    except ApiError as error:
        if error.code == HTTPStatus.CONFLICT:
            raise LauncherError("the webhooks were changed meanwhile; try again") from None
        raise LauncherError(f"the API has refused: {error}") from None
