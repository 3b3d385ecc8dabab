"""The whole of `podling conformance`, on a machine that reaches no public registry."""

import re
import shutil
from concurrent.futures import ThreadPoolExecutor

import pytest

from podling.tools.conformance.containers import AGNHOST
from tests.machines import server_images
from tests.machines.lan import ROOTLESS, Lan
from tests.node.images import made_images

pytestmark = pytest.mark.timeout(2400)

AGNHOST_SCRIPT = b"""#!/bin/sh
[ "$1" = pause ] && echo Paused && exec sleep 3600
echo "[$0 $*]"
"""


def agnhost():
    layers = [
        made_images.programs("sh", "echo", "sleep"),
        made_images.layer({"agnhost": AGNHOST_SCRIPT}),
    ]
    return made_images.image(layers, Entrypoint=["/agnhost"], Cmd=["pause"])


def start(machine, options=""):
    made_images.write_layout(machine.home / "image", {AGNHOST: agnhost()})
    machine("podling image load image")
    machine(f"podling up --replicas 1 --nodes 3 --timings machines {options}")
    return machine


@pytest.mark.ci_root
def test_three_nodes_conform(lan: Lan) -> None:
    """One test waits ten minutes for a compaction, and all the others fit into that time."""
    check_all_pass(start(lan[1]))


@pytest.mark.release
@pytest.mark.skipif(not shutil.which("docker-registry"), reason="docker-registry is not installed")
def test_a_strict_cluster_conforms(lan: Lan) -> None:
    # As in Kubernetes, a loaded image does not satisfy the pull policy Always there.
    registry, _, name = AGNHOST.partition("/")
    server_images.serve(lan[1], {name: agnhost()})
    mirror = f"--registry-mirror {registry}=http://{server_images.REGISTRY}"
    check_all_pass(start(lan[1], f"--strict {mirror}"))


def check_all_pass(machine) -> None:
    def count_passed(workers: int, selection: str) -> int:
        options = f"--patience 5 --workers {workers} -- --tb=short -k '{selection}'"
        said = machine(f"podling conformance {options}", 2200)
        return int(re.findall(r"(\d+) passed", said)[-1])

    # In one run, the tests that need the cluster to themselves would wait for the compaction.
    with ThreadPoolExecutor() as threads:
        counts = threads.map(count_passed, (1, 3), ("compaction", "not compaction"))
        assert sum(counts) == 462
    assert not machine.run("grep -h -B1 -A40 Traceback .podling/logs/node-*.log").stdout


@pytest.mark.release
@pytest.mark.parametrize("lan", [ROOTLESS], indirect=True)
@pytest.mark.parametrize("network", ["auto", "10.44.0.0/16"])
def test_an_ordinary_users_pods_conform_but_for_cgroups(lan, network):
    options = "--patience 5 --workers 3 --needs P,W,R,N -- --tb=short"
    machine = start(lan[1], f"--network {network}")
    said = machine.run(f"podling conformance {options}", 2200).stdout
    assert "1 failed, 238 passed" in said, said
    assert re.search("FAILED .* Pod InPlace Resize .* adding limits", said), said
