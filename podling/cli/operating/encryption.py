"""The command `podling encryption`."""

import click

from podling.aiokit.system import ids
from podling.cli.shared.options import directory
from podling.cli.shared.progress import say
from podling.cli.shared.value_types import Timeout
from podling.cluster.errors import LauncherError
from podling.cluster.identity import secret_keys
from podling.cluster.layout import Layout
from podling.controlplane.apiserver.encryption import configuration
from podling.controlplane.apiserver.encryption.configuration import PLAIN, TYPES, Key, Kms, Provider
from podling.operate.encryption.rotation import Keys

STATUS_SECONDS = 5.0


@click.group()
def encryption() -> None:
    """Show and change how Secrets are encrypted at rest."""


@encryption.command()
@directory
@click.pass_obj
def status(layout: Layout) -> None:
    """Show each machine's keys for encrypting and decrypting Secrets."""
    for name, (writer, *readers) in Keys(layout, STATUS_SECONDS, say).current().items():
        writes = (
            "does not encrypt Secrets" if writer == PLAIN else f"encrypts Secrets with {writer}"
        )
        reads = f", and also reads {', '.join(map(str, readers))}" if readers else ""
        click.echo(f"{name} {writes}{reads}")


@encryption.command()
@directory
@click.option(
    "--provider",
    type=click.Choice(TYPES),
    help="How to encrypt; 'identity' turns encryption off (default: 'kms' with --kms-endpoint, or "
    "else the provider in use, or else 'aesgcm').",
)
@click.option(
    "--kms-endpoint",
    metavar="unix:///PATH",
    help="Socket of a KMS v2 plugin, which must run on every machine with a replica (default: "
    "the one in use).",
)
@click.option(
    "--timeout",
    type=Timeout(),
    default="5m",
    show_default=True,
    metavar="DURATION",
    help="How long to wait for a machine that is down or too old to read encrypted Secrets.",
)
@click.pass_obj
def rotate(layout: Layout, provider: str | None, kms_endpoint: str | None, timeout: float) -> None:
    """Encrypt all Secrets with a new key. This also turns encryption on.

    The cluster keeps running. The command may be interrupted at any point: every Secret stays
    readable, and running it again completes the work.
    """
    if kms_endpoint and provider not in (None, "kms"):
        raise click.UsageError(f"--kms-endpoint does not go with --provider {provider}")
    keys = Keys(layout, timeout, say)
    writers = [own[0] for own in keys.current().values() if own[0] != PLAIN]
    provider = provider or ("kms" if kms_endpoint else writers[0].type if writers else "aesgcm")
    endpoint = kms_endpoint or next((each.kms.endpoint for each in writers if each.kms), "")
    try:
        new = _provider(provider, endpoint)
    except ValueError as error:
        raise click.UsageError(f"--kms-endpoint: {error}") from None
    count = keys.rotate(new)
    click.echo(
        f"all {count} Secrets are " + ("unencrypted" if new == PLAIN else f"encrypted with {new}")
    )


@click.command()
@click.pass_context
def replace_restored_key(context: click.Context) -> None:
    """Rotate the key of a cluster that was restored with --new-keys, if it encrypts Secrets."""
    try:
        current = Keys(context.obj, STATUS_SECONDS, say).current()
        if any(own[0] != PLAIN for own in current.values()):
            context.invoke(rotate)
    except LauncherError as error:
        raise LauncherError(
            f"the cluster is restored, but its Secrets still have the backup's key: {error}"
        ) from None


def _provider(name: str, endpoint: str) -> Provider:
    if name == "kms":
        return Provider(kms=Kms(secret_keys.new_name(), endpoint, "v2"))
    key = Key(secret_keys.new_name(), ids.random_bytes(secret_keys.KEY_BYTES))
    return PLAIN if name == "identity" else Provider(**{name: configuration.Keys((key,))})  # type: ignore[arg-type]
