"""cyclonus generates NetworkPolicies, and compares what 81 pairs of pods can do with its own model.

Each of the four runs takes a quarter of an hour. Choose among them with `-k`, and among the cases
with cyclonus's tags in CYCLONUS_TAGS, such as `named-port conflict`.
"""

import os
import subprocess
from pathlib import Path
from xml.etree import ElementTree

import pytest

from tests import abilities
from tests.e2e.go_programs import go_program
from tests.e2e.shell import Shell
from tests.node.images import made_images

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.foreign("cyclonus"),
    pytest.mark.timeout(3600),
    abilities.needs(abilities.CONTAINERS),
]

IMAGE = "mfenwick100/cyclonus-worker:latest"
CASES = 230


@pytest.mark.parametrize("destination", ["service-name", "pod-ip"])
@pytest.mark.parametrize("network", ["auto", "loopback"])
def test_every_case_passes(podling: Shell, tmp_path: Path, network: str, destination: str) -> None:
    programs = {"agnhost": go_program("agnhost"), "worker": go_program("cyclonus-worker")}
    files = made_images.layer({name: path.read_bytes() for name, path in programs.items()})
    made_images.write_layout(tmp_path / "image", {IMAGE: made_images.image([files])})
    podling("up", "--replicas=1", "--nodes=2", f"--network={network}")
    podling("image", "load", str(tmp_path / "image"))
    results, log = tmp_path / "junit.xml", tmp_path / "cyclonus.log"
    tags = os.getenv("CYCLONUS_TAGS", "")
    command = [go_program("cyclonus"), f"--destination-type={destination}", f"--include={tags}"]
    command.append(f"--junit-results-file={results}")
    environment = os.environ | {"KUBECONFIG": str(podling.root / "kubeconfig")}
    with log.open("w") as output:
        ended = subprocess.run(command, stdout=output, stderr=output, env=environment, check=False)
    assert ended.returncode == 0, log.read_text()[-3000:]
    cases = ElementTree.parse(results).findall("testcase")
    failed = [case.get("name") for case in cases if case.find("failure") is not None]
    assert cases if tags else len(cases) == CASES
    assert not failed, f"{len(failed)} of {len(cases)} cases fail; see {log}"
