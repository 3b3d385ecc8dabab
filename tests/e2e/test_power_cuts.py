"""After a power cut, `podling up` is the only repair."""

import json
import shutil
from pathlib import Path

import pytest

from tests import abilities
from tests.e2e.powered_machine import PoweredMachine, powered_machine
from tests.node.images.made_images import image, layer, programs, write_layout

pytestmark = [
    pytest.mark.ci_root,
    abilities.needs(abilities.MOUNT),
    pytest.mark.skipif(not Path("/dev/loop-control").exists(), reason="there are no loop devices"),
    pytest.mark.skipif(not shutil.which("mkfs.ext4"), reason="mkfs.ext4 is not installed"),
]

UP = "podling up --replicas 1 --nodes 1 --timeout 150"
VOLUMES = {
    "settings": {"configMap": {"name": "shop"}},
    "keys": {"secret": {"secretName": "shop"}},
    "data": {"persistentVolumeClaim": {"claimName": "shop"}},
}
SCRIPT = """
trap exit TERM
for file in /greeting /mnt/settings/color /mnt/keys/password; do
    read -r line <$file; seen="$seen $line"
done
echo $seen >/mnt/data/seen
sleep 9999 & wait
"""


def shop() -> str:
    container = {
        "name": "shop",
        "image": "shop:1",
        "command": ["/bin/sh", "-c", SCRIPT],
        "volumeMounts": [{"name": name, "mountPath": f"/mnt/{name}"} for name in VOLUMES],
    }
    volumes = [{"name": name, **source} for name, source in VOLUMES.items()]
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
    bodies = {
        "ConfigMap": {"data": {"color": "blue"}},
        "Secret": {"stringData": {"password": "sesame"}},
        "PersistentVolumeClaim": {"spec": claim},
        "Pod": {"spec": {"containers": [container], "volumes": volumes}},
    }
    named = {"apiVersion": "v1", "metadata": {"name": "shop"}}
    items = [{**named, "kind": kind, **body} for kind, body in bodies.items()]
    return json.dumps({"apiVersion": "v1", "kind": "List", "items": items})


def what_the_pod_sees(machine: PoweredMachine) -> list[str]:
    """Return what the pod has read since the latest boot. It notes that in its volume."""
    return machine.until("cat cluster/data/volumes/*/*/*/seen", "\n").split()


@pytest.mark.parametrize("user", [0, 65534], ids=["root", "without-root"])
def test_images_and_the_files_of_pods_are_whole_after_a_power_cut(user):
    with powered_machine(user) as machine:
        layers = [programs("sh", "sleep"), layer({"greeting": b"hello"})]
        write_layout(machine.outside / "shop", {"shop:1": image(layers)})
        machine.run(UP)
        machine.run(f"podling image load {machine.outside}/shop")
        machine.run("podling kubectl create --validate=false -f -", shop())
        assert what_the_pod_sees(machine) == ["hello", "blue", "sesame"]
        machine.run("rm cluster/data/volumes/*/*/*/seen; echo unsynced >control")

        machine.cut_power()
        machine.boot()

        assert machine.run("cat control") == "", "the cut has lost nothing, so it shows nothing"
        machine.run(UP)
        assert what_the_pod_sees(machine) == ["hello", "blue", "sesame"]
        machine.run("podling status --check")
