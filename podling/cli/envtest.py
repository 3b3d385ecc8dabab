"""The command `podling envtest`."""

import hashlib
import os
import shlex
import sys
from pathlib import Path

import click

import podling
from podling.aiokit.durable_files import UNFINISHED
from podling.cluster.clients import kubectl_program
from podling.programs.standalone.envtest import etcd, flags

VERSION = "podling"
"""The value of ENVTEST_VERSION. Kubebuilder's Makefile downloads nothing if it finds the file
`$(ENVTEST)-$(ENVTEST_VERSION)`.
"""
SCRIPT = """\
#!/bin/sh
case $1 in -h | --help) echo "A stand-in for {name}; see: podling envtest --help"; exit; esac
exec {command} "$PPID" "$@"
"""


@click.command()
@click.option(
    "--gc",
    is_flag=True,
    help=f"Collect garbage and finish deleting namespaces. The same as {flags.GC}=true.",
)
@click.option(
    "--controllers",
    is_flag=True,
    help="Run all controllers, the scheduler and a simulated node. The same as "
    f"{flags.CONTROLLERS}=true.",
)
@click.option(
    "--path", "only_path", is_flag=True, help="Print only the directory, for KUBEBUILDER_ASSETS."
)
def envtest(gc: bool, controllers: bool, only_path: bool) -> None:
    """Run controller-runtime and kubebuilder test suites on Podling, unchanged.

    This prints the shell variables that make envtest start Podling in place of etcd and
    kube-apiserver. Nothing is downloaded. As in envtest, no controller runs by default.

    \b
        eval "$(podling envtest)"
        go test ./...
    """
    if only_path and (gc or controllers):
        raise click.UsageError(f"--path sets no variables: set {flags.GC} or {flags.CONTROLLERS}")
    folder = _install()
    if only_path:
        click.echo(folder)
        return
    variables = {
        "KUBEBUILDER_ASSETS": folder,
        "TEST_ASSET_ETCD": folder / "etcd",
        "TEST_ASSET_KUBE_APISERVER": folder / "kube-apiserver",
        **({"TEST_ASSET_KUBECTL": folder / "kubectl"} if (folder / "kubectl").exists() else {}),
        "ENVTEST": folder / "setup-envtest",
        "ENVTEST_VERSION": VERSION,
        **({flags.GC: "true"} if gc else {}),
        **({flags.CONTROLLERS: "true"} if controllers else {}),
    }
    for name, value in variables.items():
        click.echo(f"export {name}={shlex.quote(str(value))}")


def _install() -> Path:
    """Write the programs for this installation into the user's cache, and return where."""
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache").absolute()
    own = hashlib.sha256(os.fsencode(f"{sys.executable}\0{podling.__file__}")).hexdigest()[:12]
    folder = cache / "podling" / "envtest" / own
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    commands = {
        "etcd": ["-I", "-S", etcd.__file__],
        # A suite's working directory and PYTHON* variables must not change what is imported.
        "kube-apiserver": ["-E", "-P", "-m", "podling.cli.envtest_apiserver"],
    }
    for name, arguments in commands.items():
        command = shlex.join([sys.executable, *arguments])
        _place(folder / name, SCRIPT.format(name=name, command=command))
    setup = folder / f"setup-envtest-{VERSION}"
    _place(setup, f"#!/bin/sh\nprintf '%s\\n' {shlex.quote(str(folder))}\n")
    _place(folder / "setup-envtest", setup)
    # Found through a link that an earlier call made, kubectl would become a link to itself.
    if (kubectl := kubectl_program.find()) and Path(kubectl).parent != folder:
        _place(folder / "kubectl", Path(kubectl).absolute())
    return folder


def _place(path: Path, content: str | Path) -> None:
    """Replace a script or a link in one step, because other suites may be running it."""
    draft = path.with_name(f".{path.name}.{os.getpid()}{UNFINISHED}")
    if isinstance(content, Path):
        draft.symlink_to(content)
    else:
        draft.write_text(content)
        draft.chmod(0o700)
    draft.replace(path)
