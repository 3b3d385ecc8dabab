"""The subcommands of `podling`, by the sections of its help.

Each is imported only when it is called, so that no command waits for the code of the others.
"""

import click

from podling.cli.lazy_group import Load


def _running(name: str) -> click.Command:  # noqa: C901 - one case for each command
    command: click.Command
    match name:
        case "up":
            from podling.cli.cluster import up as command
        case "deploy":
            from podling.cli.deploy import deploy as command
        case "down":
            from podling.cli.cluster import down as command
        case "status":
            from podling.cli.status import status as command
        case "ui":
            from podling.cli.ui import ui as command
        case "kubectl":
            from podling.cli.kubectl import kubectl as command
        case "kubeconfig":
            from podling.cli.kubeconfig import kubeconfig as command
        case "image":
            from podling.cli.image import image as command
        case "logs":
            from podling.cli.logs import logs as command
        case "network":
            from podling.cli.network import network as command
        case "doctor":
            from podling.cli.doctor import doctor as command
        case "completion":
            from podling.cli.completion import completion as command
    return command


def _testing(name: str) -> click.Command:
    command: click.Command
    match name:
        case "explore":
            from podling.cli.explore import explore as command
        case "chaos":
            from podling.cli.chaos import chaos as command
        case "clock":
            from podling.cli.clock import clock as command
        case "snapshot":
            from podling.cli.snapshot import snapshot as command
        case "preview":
            from podling.cli.preview import preview as command
        case "rbac":
            from podling.cli.rbac import rbac as command
        case "envtest":
            from podling.cli.envtest import envtest as command
        case "kind":
            from podling.cli.kind.command import kind as command
        case "conformance":
            from podling.cli.conformance import conformance as command
        case "simulate":
            from podling.cli.simulate import simulate as command
    return command


def _operating(name: str) -> click.Command:
    command: click.Command
    match name:
        case "join":
            from podling.cli.machines import join as command
        case "token":
            from podling.cli.machines import token as command
        case "machine":
            from podling.cli.machines import machine as command
        case "install":
            from podling.cli.maintenance import install as command
        case "uninstall":
            from podling.cli.maintenance import uninstall as command
        case "supervise":
            from podling.cli.maintenance import supervise as command
        case "upgrade":
            from podling.cli.maintenance import upgrade as command
        case "backup":
            from podling.cli.backup import backup as command
        case "encryption":
            from podling.cli.encryption import encryption as command
        case "unshare":
            from podling.cli.unshare import unshare as command
    return command


def _components(name: str) -> click.Command:
    command: click.Command
    match name:
        case "server":
            from podling.cli.processes import server as command
        case "node":
            from podling.cli.processes import node as command
        case "store":
            from podling.cli.store import store as command
        case "apiserver":
            from podling.cli.apiserver import apiserver as command
        case "kubelet":
            from podling.cli.kubelet import kubelet as command
        case "runtime":
            from podling.cli.runtime import runtime as command
    return command


def _section(load: Load, names: str) -> dict[str, Load]:
    return dict.fromkeys(names.split(), load)


SECTIONS = {
    "Run a cluster": _section(
        _running, "up deploy kubectl status ui logs down image kubeconfig network doctor completion"
    ),
    "Test and inject faults": _section(
        _testing, "explore preview chaos clock snapshot rbac envtest kind conformance simulate"
    ),
    "Operate machines": _section(
        _operating,
        "join token machine install uninstall supervise upgrade backup encryption unshare",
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
    "run": "podling deploy or podling kubectl run",
    "init": "podling up",
    "help": "podling --help or podling COMMAND --help",
}
"""What to suggest for the commands of kind and similar tools."""
KIND_COMMANDS = {"create", "delete", "load", "get", "export"}
COMMANDS = {name: load for section in SECTIONS.values() for name, load in section.items()}
