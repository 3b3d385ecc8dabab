"""The command `podling kubectl`, which runs the real kubectl against this cluster."""

import argparse
import importlib.util
import os
from collections.abc import Sequence
from pathlib import Path

import click

from podling.aiokit.system import portable
from podling.cli.shared.options import directory
from podling.cluster.clients import kubectl_program
from podling.cluster.layout import Layout
from podling.launcher import strays
from podling.launcher.forking import process_lock
from podling.node import user_home


@click.command(
    context_settings={
        "ignore_unknown_options": True,
        "allow_interspersed_args": False,
        "help_option_names": [],
    }
)
@directory
@click.argument("arguments", nargs=-1, type=click.UNPROCESSED)
@click.pass_obj
def kubectl(layout: Layout, arguments: tuple[str, ...]) -> None:
    """Run the real kubectl against this cluster."""
    program = kubectl_program.find()
    if program is None:
        raise click.ClickException(kubectl_program.MISSING)
    if not layout.kubeconfig.exists():
        if any(each.partition("=")[0] in ("--kubeconfig", "--context") for each in arguments):
            # This is a laptop, which names a cluster.
            os.execv(program, ["kubectl", *_with_server(arguments)])
        strays.check_none(layout)
        raise click.ClickException(f"no cluster in {layout.root}; make one with: podling up")
    # A store alone, which has a lock of its own, answers no kubectl.
    locks = [*(layout.root / "run").glob("replica-*[0-9].lock"), layout.lock("machine")]
    is_fork = not layout.cluster_file.exists() and not layout.has_traces()  # It has no locks.
    if not is_fork and all(process_lock.holder(lock) is None for lock in locks):
        raise click.ClickException(f"the cluster in {layout.root} is down; start it: podling up")
    if "explain" in arguments[:1] and not importlib.util.find_spec("kubernetes_validate"):
        # The cluster puts its own hint into the descriptions of types, but not of plain fields.
        remedy = "pip install kubernetes-validate"
        click.echo(f"descriptions need the extra podling[explain]: {remedy}", err=True)
    environment = os.environ | {"KUBECONFIG": _without_colon(layout.kubeconfig)}
    for name in ("KUBERNETES_SERVICE_HOST", "KUBERNETES_SERVICE_PORT"):
        environment.pop(name, None)  # In a pod, kubectl would fall back on the outer cluster.
    if not (os.environ.get("HOME") and user_home.own(".kube/cache")):
        # kubectl would do without a cache, or leave it in the working directory.
        environment.setdefault("KUBECACHEDIR", str(layout.root / "run" / "kubectl-cache"))
    os.execve(program, ["kubectl", *arguments], environment)


def _with_server(arguments: Sequence[str]) -> Sequence[str]:
    """Add the server of another replica if the kubeconfig's own does not answer.

    kubectl would try only that one.
    """
    from podling.deploy.targets import remote_connection

    parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False, exit_on_error=False)
    for flags in (("--kubeconfig",), ("--context",), ("--server", "-s")):
        parser.add_argument(*flags, nargs="?")
    given = parser.parse_known_args(arguments)[0]
    if given.server:
        return arguments
    file = Path(given.kubeconfig) if given.kubeconfig else None
    other = remote_connection.other_server(file, given.context or "", os.environ)
    return [f"--server={other}", *arguments] if other else arguments


def _without_colon(path: Path) -> str:
    """Return a path without a colon, which separates entries in $KUBECONFIG.

    The flag --kubeconfig is no alternative, because kubectl's plugins do not receive it.
    """
    if os.pathsep not in str(path):
        return str(path)
    if not portable.HAS_PROC:
        raise click.ClickException(f"$KUBECONFIG cannot name {path}: use a --dir without a colon")
    directory = os.open(path.parent, os.O_RDONLY | os.O_DIRECTORY)
    os.set_inheritable(directory, True)
    return f"/proc/{os.getpid()}/fd/{directory}/{path.name}"
