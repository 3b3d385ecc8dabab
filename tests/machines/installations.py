"""Installs a release, or this checkout, on a machine, where it replaces what was installed."""

import shutil
import subprocess
import sys
import sysconfig

import podling
from tests import release_sources
from tests.machines.lan import HOME, Machine

THIS_VERSION = podling.__version__


def install(machine: Machine, version: str) -> None:
    """Make the machine's commands, and the processes that they start, those of `version`.

    As with `pip install --upgrade`, the new files take the paths of the old ones, which running
    processes may still try to read.
    """
    if not (machine.home / "venv").exists():
        _create_environment(machine)
    new = machine.home / "installing"
    new.mkdir()
    if version == THIS_VERSION:
        unfinished = shutil.ignore_patterns("*.pyc.*")  # Other tests may be writing byte-code.
        for name in release_sources.FOLDERS:
            source = release_sources.ROOT / name
            shutil.copytree(source, new / name, symlinks=True, ignore=unfinished)
        (new / "podling/VERSION").write_text(version)
    else:
        release_sources.unpack(version, new)
    # The user must be able to write byte-code, or each process would compile all that it imports.
    subprocess.run(["chown", "-R", f"--reference={machine.home}", new], check=True)
    replaced = (machine.home / "installed").rename(machine.home / "replaced")
    new.rename(machine.home / "installed")
    shutil.rmtree(replaced)


def _create_environment(machine: Machine) -> None:
    """Podling's processes run in isolated mode, so they need an environment and not just a path."""
    machine(f"mkdir installed && {sys.executable} -m venv --without-pip venv")
    (packages,) = machine.home.glob("venv/lib/*/site-packages")
    libraries = sysconfig.get_path("purelib")
    (packages / "podling.pth").write_text(f"{HOME}/installed\n{libraries}\n")
    program = machine.home / "venv/bin/podling"
    program.write_text(f'#!/bin/sh\nexec {HOME}/venv/bin/python -m podling "$@"\n')
    program.chmod(0o755)
    machine.profile += f"; PATH={HOME}/venv/bin:$PATH"
