"""`podling up --scheduler-config`."""

from pathlib import Path

import pytest

from tests.e2e.shell import Shell

pytestmark = [pytest.mark.release, pytest.mark.e2e]

EXAMPLE = Path(__file__).parents[2] / "examples" / "scheduling" / "bin-packing.yaml"


def test_a_bad_file_is_refused_before_anything_is_made(podling: Shell, tmp_path: Path) -> None:
    bad = tmp_path / "scheduler.yaml"
    bad.write_text(EXAMPLE.read_text().replace("MostAllocated", "Fullest"))
    said = podling("up", "--scheduler-config", str(bad), fails=True)
    assert f"{bad}: profiles[1].pluginConfig[0].args.scoringStrategy.type: " in said
    assert not podling.root.exists()


def test_a_running_cluster_takes_a_profile_that_packs_pods_and_allocates_devices(
    podling: Shell,
) -> None:
    podling("up", "--replicas", "1", "--nodes", "0", "--hollow-nodes", "3")
    podling("up", "--scheduler-config", str(EXAMPLE))
    podling("kubectl", "apply", "-f", str(EXAMPLE.with_name("gpus.yaml")))
    podling("kubectl", "rollout", "status", "deployment/training", "--timeout=90s")
    nodes = podling("kubectl", "get", "pods", "-o", "jsonpath={..spec.nodeName}").split()
    assert nodes in (["hollow-1"] * 2, ["hollow-2"] * 2)
