"""The conformance tests that need real containers, on a machine that reaches no registry."""

import pytest

from podling.conformance.containers import AGNHOST
from tests.machines.lan import Lan
from tests.node.images import made_images

pytestmark = [pytest.mark.slow, pytest.mark.timeout(1500)]

AGNHOST_SCRIPT = b"""#!/bin/sh
[ "$1" = pause ] && echo Paused && exec sleep 3600
echo "[$0 $*]"
"""


@pytest.mark.parametrize("level", ["P", "R"])
def test_containers_conform(lan: Lan, level: str) -> None:
    machine = lan[1]
    layers = [
        made_images.programs("sh", "echo", "sleep"),
        made_images.layer({"agnhost": AGNHOST_SCRIPT}),
    ]
    image = made_images.image(layers, Entrypoint=["/agnhost"], Cmd=["pause"])
    made_images.write_layout(machine.home / "image", {AGNHOST: image})
    machine("podling image load image && podling up --replicas 1 --nodes 2")
    machine(f"podling conformance --needs {level} --patience 2 --workers 4 -- --tb=short", 1400)
    assert not machine.run("grep -h -B1 -A40 Traceback .podling/logs/node-*.log").stdout
