"""The conformance tests of Kubernetes, as `podling conformance` runs them."""

import subprocess

import pytest

from podling.tools.harness.cluster import TestCluster
from tests.e2e.shell import PODLING

pytestmark = [pytest.mark.release, pytest.mark.e2e, pytest.mark.timeout(1500)]

LEFT_OUT = ("compaction",)  # It lasts as long as a server keeps history.


@pytest.mark.parametrize(
    "levels",
    [
        "A",
        "W",
        # On a cluster of their own, because they taint nodes and preempt pods.
        pytest.param("C,S", marks=[pytest.mark.release, pytest.mark.podling(fresh=True, nodes=3)]),
        pytest.param("A,W,C,S", marks=pytest.mark.podling(fresh=True, nodes=3, in_memory=True)),
    ],
)
def test_the_control_plane_conforms(podling_cluster: TestCluster, levels: str) -> None:
    """All tests of the API, webhooks, controllers and scheduler."""
    chosen = " and ".join(f"not {module}" for module in LEFT_OUT)
    command = [PODLING, "conformance", "--kubeconfig", podling_cluster.kubeconfig]
    command += [
        f"--needs={levels}",
        "--patience=5",
        "--workers=3",
    ]  # beside other tests on few cores
    done = subprocess.run(
        [*command, "--", "-k", chosen, "--tb=short"],
        env=podling_cluster.kubectl_environment(),
        capture_output=True,
        text=True,
        timeout=1400,
        check=False,
    )
    assert done.returncode == 0, done.stdout[-20_000:] + done.stderr
