"""A program imports no feature until it is used, and a command no program."""

import subprocess
import sys

import pytest

UNUSED = {
    "cli.cluster": "cli.backup programs.replica controls controlplane.scheduler",
    "programs.in_memory.process": (
        "controls.faults.service controls.clock.control controls.snapshots controls.traces "
        "kube.cel.engine proxy.mesh.controller proxy.gateway.controller simulate "
        "controlplane.apiserver.emulation kube.version_table"
    ),
    "programs.node.process": (
        "node.kubelet.csi.node_csi proxy.policy.enforcer proxy.mesh.node_mesh "
        "proxy.http_core.exchange controls.table kube.version_table"
    ),
}


@pytest.mark.parametrize("program", UNUSED)
def test_unused_features_are_not_imported(program):
    unused = {f"podling.{name}" for name in UNUSED[program].split()}
    # The last import fails for a name that no longer exists.
    script = f"import sys, podling.{program}; print(*sys.modules); import {', '.join(unused)}"
    loaded = subprocess.check_output([sys.executable, "-c", script], text=True).split()
    assert not unused.intersection(loaded)


def test_a_process_of_an_earlier_release_can_start_the_fork_server():
    command = [sys.executable, "-m", "podling.launcher.forking"]
    without_arguments = subprocess.run(command, capture_output=True, text=True)
    assert "main() missing 1 required positional argument: 'root'" in without_arguments.stderr
