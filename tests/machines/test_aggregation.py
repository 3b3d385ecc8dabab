"""An aggregated API server on one machine, reached through the replicas of all."""

import shutil
from pathlib import Path

import pytest

from tests.machines.lan import USER, Lan, Machine
from tests.waiting import eventually

pytestmark = pytest.mark.release

EXAMPLE = Path(__file__).resolve().parents[2] / "examples" / "queue-scaling"
LENGTH = "/apis/external.metrics.k8s.io/v1beta1/namespaces/queue/queue_length"


@pytest.mark.skipif(not shutil.which("openssl"), reason="openssl is not installed")
@pytest.mark.parametrize("lan", [0, USER], ids=["root", "user"], indirect=True)
def test_the_server_accepts_the_front_proxy_certificate_of_every_replica(lan: Lan) -> None:
    def wait_for_metric(machine: Machine) -> None:
        line = f"podling kubectl get --raw {LENGTH} --server https://{machine.address}:6443"
        eventually(
            lambda: '"value": "0"' in first.run(line).stdout, 90, lambda: first.run(line).stdout
        )

    machines = first, _, _ = lan.cluster("both", "replica")  # The last has no pod network.
    first(f"podling kubectl apply -k {EXAMPLE}")
    for each in machines:
        wait_for_metric(each)
