"""The subcommands of `podling`, by the sections of its help.

Each is imported only when it is called, so that no command waits for the code of the others.
"""

import click

from podling.cli.shared.lazy_group import Load


def _running(name: str) -> click.Command:  # noqa: C901 - one case for each command
    command: click.Command
    match name:
        case "up":
            from podling.cli.running.cluster import up as command
        case "deploy":
            from podling.cli.running.deploy import deploy as command
        case "project":
            from podling.cli.running.project import project as command
        case "down":
            from podling.cli.running.cluster import down as command
        case "status":
            from podling.cli.running.status import status as command
        case "clusters":
            from podling.cli.running.clusters import clusters as command
        case "ui":
            from podling.cli.running.ui import ui as command
        case "kubectl":
            from podling.cli.running.kubectl import kubectl as command
        case "kubeconfig":
            from podling.cli.running.kubeconfig import kubeconfig as command
        case "image":
            from podling.cli.running.image import image as command
        case "logs":
            from podling.cli.running.logs import logs as command
        case "network":
            from podling.cli.running.network import network as command
        case "doctor":
            from podling.cli.running.doctor import doctor as command
        case "completion":
            from podling.cli.running.completion import completion as command
    return command


def _testing(name: str) -> click.Command:
    command: click.Command
    match name:
        case "explore":
            from podling.cli.testing.explore import explore as command
        case "chaos":
            from podling.cli.testing.chaos import chaos as command
        case "clock":
            from podling.cli.testing.clock import clock as command
        case "snapshot":
            from podling.cli.testing.snapshot import snapshot as command
        case "preview":
            from podling.cli.testing.preview import preview as command
        case "rbac":
            from podling.cli.testing.rbac import rbac as command
        case "envtest":
            from podling.cli.testing.envtest import envtest as command
        case "kind":
            from podling.cli.testing.kind.command import kind as command
        case "conformance":
            from podling.cli.testing.conformance import conformance as command
        case "simulate":
            from podling.cli.testing.simulate import simulate as command
    return command


def _operating(name: str) -> click.Command:  # noqa: C901 - one case for each command
    command: click.Command
    match name:
        case "join":
            from podling.cli.operating.machines import join as command
        case "token":
            from podling.cli.operating.machines import token as command
        case "machine":
            from podling.cli.operating.machines import machine as command
        case "install":
            from podling.cli.operating.maintenance import install as command
        case "uninstall":
            from podling.cli.operating.maintenance import uninstall as command
        case "supervise":
            from podling.cli.operating.maintenance import supervise as command
        case "upgrade":
            from podling.cli.operating.maintenance import upgrade as command
        case "backup":
            from podling.cli.operating.backup import backup as command
        case "after-restore":
            from podling.cli.operating.after_restore import after_restore as command
        case "alert":
            from podling.cli.operating.alert import alert as command
        case "volume":
            from podling.cli.operating.volume import volume as command
        case "encryption":
            from podling.cli.operating.encryption import encryption as command
        case "unshare":
            from podling.cli.operating.unshare import unshare as command
    return command


def _components(name: str) -> click.Command:
    command: click.Command
    match name:
        case "server":
            from podling.cli.components.processes import server as command
        case "node":
            from podling.cli.components.processes import node as command
        case "store":
            from podling.cli.components.store import store as command
        case "apiserver":
            from podling.cli.components.apiserver import apiserver as command
        case "kubelet":
            from podling.cli.components.kubelet import kubelet as command
        case "runtime":
            from podling.cli.components.runtime import runtime as command
    return command


def _section(load: Load, names: str) -> dict[str, Load]:
    return dict.fromkeys(names.split(), load)


SECTIONS = {
    "Run a cluster": _section(
        _running,
        "up deploy project kubectl status ui logs down clusters image kubeconfig network doctor "
        "completion",
    ),
    "Test and inject faults": _section(
        _testing, "explore preview chaos clock snapshot rbac envtest kind conformance simulate"
    ),
    "Operate machines": _section(
        _operating,
        "join token machine install uninstall supervise upgrade backup after-restore alert "
        "volume encryption unshare",
    ),
    "Run one component in the foreground": _section(
        _components, "server node store apiserver kubelet runtime"
    ),
}
INSTEAD = {
    "create": "podling up",
    "apply": "podling deploy or podling kubectl apply",
    "compose": "podling deploy",
    "start": "podling up",
    "delete": "podling down --purge",
    "stop": "podling down",
    "load": "podling image load",
    "get": "podling status, podling kubeconfig or podling kubectl get",
    "export": "podling kubeconfig --merge or podling logs",
    "version": "podling --version",
    "ps": "podling kubectl get pods or podling status",
    "run": "podling deploy, podling project run or podling kubectl run",
    "rollback": "podling project rollback",
    "restore": "podling up --restore or podling volume restore",
    "init": "podling up",
    "help": "podling --help or podling COMMAND --help",
}
"""What to suggest for the commands of kind and similar tools."""
KIND_COMMANDS = {"create", "delete", "load", "get", "export"}
COMMANDS = {name: load for section in SECTIONS.values() for name, load in section.items()}
