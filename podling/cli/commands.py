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


SECTIONS = {
    "Run a cluster": {
        "up": "Create or start a cluster, and wait until it is Ready.",
        "deploy": "Run a folder's compose file, Procfile or COMMAND on the cluster.",
        "project": "Inspect and operate deployed projects.",
        "kubectl": "Run the real kubectl against this cluster.",
        "status": "Show what is wrong with the cluster or an application.",
        "ui": "Show the cluster live in the browser.",
        "logs": "Print the cluster's own logs in time order.",
        "down": "Stop every process of the cluster.",
        "image": "Manage the images that pods run.",
        "kubeconfig": "Print a kubeconfig for an administrator, or for one project.",
        "network": "Find out what NetworkPolicies allow.",
        "doctor": "Show what works on this machine, and how to enable the rest.",
        "clusters": "List your clusters on this machine.",
        "completion": "Print the script that enables shell completion.",
    },
    "Test and inject faults": {
        "explore": "Find an operator's bugs by trying a fault at each of its writes.",
        "preview": "Show what a command would change, and which pods it would replace.",
        "chaos": "Inject faults into the cluster, or run drills on your application.",
        "clock": "Show or advance the cluster's own time.",
        "snapshot": "Save the objects of a test cluster, and return to them.",
        "rbac": "Derive minimal RBAC roles from what a client has done.",
        "envtest": "Run controller-runtime and kubebuilder test suites on Podling, unchanged.",
        "kind": "Run scripts and test suites that call kind on Podling.",
        "conformance": "Run Podling's port of the Kubernetes conformance tests against a cluster.",
        "simulate": "Run deterministic simulations with injected faults, on virtual time.",
    },
    "Operate machines": {
        "join": "Add this machine to the cluster that has a replica at ADDRESS.",
        "token": "Manage the tokens with which machines join.",
        "machine": "Manage the machines of a cluster.",
        "install": "Install a systemd service that starts the cluster at boot and restarts "
        "its processes.",
        "uninstall": "Stop and remove the systemd service of `podling install`, and keep all data.",
        "supervise": "Run in the foreground and restart any process that exits, until "
        "`podling down`.",
        "upgrade": "Restart this machine's processes with the installed version of Podling.",
        "backup": "Back up the cluster's objects, keys, volumes and images to the file or "
        "directory PATH.",
        "after-restore": "Resume or drop the backup schedule and the heartbeat.",
        "alert": "Tell webhooks when something is wrong.",
        "volume": "Manage the data of Podling's own volumes.",
        "encryption": "Show and change how Secrets are encrypted at rest.",
        "unshare": "Run COMMAND (default: your shell) with access to the files and addresses "
        "of pods.",
    },
    "Run one component in the foreground": {
        "server": "Run replica NAME, such as replica-1, of an existing cluster in the foreground.",
        "node": "Run the node process NAME, such as node-1, of an existing cluster in the "
        "foreground.",
        "store": "Run one member of the store, which has the API and the flags of etcd.",
        "apiserver": "Run an API server in the foreground, on a real etcd or on `podling store`.",
        "kubelet": "Run a kubelet in the foreground, on containerd or any other CRI runtime.",
        "runtime": "Run the container runtime without a cluster, serving CRI to crictl or a "
        "kubelet.",
    },
}
"""The first sentence of each command's help, so that `podling --help` need not import them."""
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
_LOADS = _running, _testing, _operating, _components
COMMANDS: dict[str, Load] = {
    name: load for load, names in zip(_LOADS, SECTIONS.values(), strict=True) for name in names
}
