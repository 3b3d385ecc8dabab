"""`podling kubelet`: the kubelet alone, on any CRI runtime, with upstream's flags."""

import fnmatch
import importlib
import os
import re
import sys
from pathlib import Path
from typing import Any

import click
from click.core import ParameterSource

from podling.aiokit import durations
from podling.cli.options import directory
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.kube.encoding.config_files import FileError
from podling.kube.objects import quantity
from podling.programs.standalone.kubelet import configuration_file
from podling.programs.standalone.kubelet.configuration_file import FIELDS

PROCESS = "podling.programs.standalone.kubelet.kubelet_process"
CONFIG = "podling.kubelet.config"
"""The key in `context.meta` of the path of --config."""

FILE = click.Path(exists=True, dir_okay=False, resolve_path=True, path_type=Path)
DIRECTORY = click.Path(file_okay=False, resolve_path=True, path_type=Path)
PERCENT = click.IntRange(0, 100)


def duration(text: str) -> float:
    """A flag's value in seconds."""
    return durations.parse(text)


def size(text: str) -> int:
    """A flag's value in bytes."""
    return quantity.parse(text).value()


def _read_config(context: click.Context, _: click.Parameter, path: Path | None) -> None:
    """Make the file's fields the defaults of the flags."""
    if path is None:
        return
    try:
        context.default_map, others = configuration_file.read(path)
    except (FileError, OSError) as error:
        raise click.BadParameter(f"{path}: {error}") from None
    if others:
        click.echo(f"Warning: {path}: fields that are not applied: {', '.join(others)}", err=True)
    context.meta[CONFIG] = path


def _with_origin(context: click.Context, message: str) -> str:
    """Add the file and the fields if the flags that a message names were not typed."""
    named = [flag.replace("-", "_") for flag in re.findall(r"--([a-z][a-z-]*\*?)", message)]
    fields = [
        field
        for field, flag in FIELDS.items()
        if flag in (context.default_map or ())
        and context.get_parameter_source(flag) is not ParameterSource.COMMANDLINE
        and any(fnmatch.fnmatchcase(flag, each) for each in named)
    ]
    return f"{message} (from {', '.join(fields)} in {context.meta[CONFIG]})" if fields else message


class _KubeletCommand(click.Command):
    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        try:
            return super().parse_args(ctx, args)
        except click.BadParameter as error:
            raise click.UsageError(_with_origin(ctx, error.format_message()), ctx) from None


@click.command(cls=_KubeletCommand, context_settings={"show_default": True})
@directory
@click.option(
    "--config",
    type=FILE,
    is_eager=True,
    expose_value=False,
    callback=_read_config,
    help="A KubeletConfiguration; flags take precedence.",
)
@click.option(
    "--container-runtime-endpoint",
    default="unix:///run/containerd/containerd.sock",
    help="The CRI socket of containerd, CRI-O or `podling runtime`.",
)
@click.option("--cgroup-driver", type=click.Choice(["cgroupfs", "systemd"]), default="cgroupfs")
@click.option("--kubeconfig", type=FILE, help="Of the node; without it, the cluster of --dir.")
@click.option("--hostname-override", default="", help="The node's name; else the machine's.")
@click.option("--node-ip", default="", help="Else the address that leads to the API server.")
@click.option("--node-labels", default="", help="KEY=VALUE, with commas between.")
@click.option("--provider-id", default="")
@click.option("--port", default=10250, type=click.IntRange(0, 65535), help="Of the node API.")
@click.option("--tls-cert-file", type=FILE, help="Of the node API; else one is made.")
@click.option("--tls-private-key-file", type=FILE)
@click.option("--client-ca-file", type=FILE, help="Of its clients; else the cluster's authority.")
@click.option("--root-dir", type=DIRECTORY, default="/var/lib/kubelet", help="Holds volumes.")
@click.option("--log-dir", type=DIRECTORY, default="/var/log", help="Holds pods/, containers/.")
@click.option("--pod-manifest-path", type=DIRECTORY, help="Holds manifests of static pods.")
@click.option("--cluster-dns", default="", help="Addresses; without any, pods use --resolv-conf.")
@click.option("--cluster-domain", default="cluster.local")
@click.option("--resolv-conf", default="/etc/resolv.conf")
@click.option("--allowed-unsafe-sysctls", default="", help="Such as kernel.msg*,net.core.*")
@click.option("--max-pods", default=110, type=click.IntRange(1))
@click.option("--pod-max-pids", default=4096, type=click.IntRange(-1), help="-1: no limit.")
@click.option("--container-log-max-size", default="10Mi", type=size)
@click.option("--container-log-max-files", default=5, type=click.IntRange(2))
@click.option("--container-log-monitor-interval", default="10s", type=duration)
@click.option("--image-gc-high-threshold", default=85, type=PERCENT, help="100: no collection.")
@click.option("--image-gc-low-threshold", default=80, type=PERCENT)
@click.option("--minimum-image-ttl-duration", default="2m", type=duration)
@click.option("--image-maximum-gc-age", default="0s", type=duration, help="0s: any age.")
@click.option("--shutdown-grace-period", default="30s", type=duration, help="0s: do not delay it.")
@click.option("--shutdown-grace-period-critical-pods", default="10s", type=duration)
@click.option("--eviction-hard", help="Such as memory.available<100Mi,nodefs.available<10%.")
@click.option("--eviction-soft", default="")
@click.option("--eviction-soft-grace-period", default="", help="Such as memory.available=1m30s.")
@click.option("--eviction-minimum-reclaim", default="")
@click.option("--eviction-max-pod-grace-period", default=0, type=click.IntRange(0))
@click.option("--eviction-pressure-transition-period", default="5m", type=duration)
@click.pass_obj
def kubelet(layout: Layout, /, **flags: Any) -> None:
    """Run a kubelet in the foreground, on containerd or any other CRI runtime.

    Its pods keep running when it stops. They are terminated when the machine shuts down, which it
    learns from systemd-logind or by the signal SIGPWR.
    """
    os.environ.setdefault("GRPC_VERBOSITY", "NONE")
    try:
        sys.exit(importlib.import_module(PROCESS).run(layout, flags))
    except LauncherError as error:
        raise click.ClickException(_with_origin(click.get_current_context(), str(error))) from None
