"""A pod that looks for volumes as Velero's node agent does."""

import shutil

import pytest

from tests import manifests
from tests.machines import busybox_image
from tests.machines.claims import CLAIM, CLAIMED
from tests.machines.lan import ROOTLESS, USER, skip_without_private_network

pytestmark = [
    pytest.mark.skipif(not shutil.which("busybox"), reason="there is no busybox"),
]

UP = "podling up --replicas 1 --nodes 1 --timings machines"
PODS = "/var/lib/kubelet/pods"


def run(machine, name, image, mount=None, **volumes):
    container = {
        "name": "main",
        "image": image,
        "command": ["sh", "-c", "trap exit TERM; sleep 999 & wait"],
        "volumeMounts": [{"name": key, "mountPath": f"/{key}", **(mount or {})} for key in volumes],
    }
    sources = [{"name": key, **source} for key, source in volumes.items()]
    machine.apply(manifests.pod(name, container, volumes=sources))
    waited = machine.run(f"podling kubectl wait pod/{name} --for condition=Ready --timeout 90s")
    assert not waited.returncode, machine("podling kubectl events")
    return lambda script: machine(f"podling kubectl exec {name} -- sh -ec '{script}'")


@pytest.mark.ci_root(only=["1234-default"])
@pytest.mark.parametrize(
    ("lan", "mode"),
    [(0, "default"), (USER, "default"), (0, "strict"), (ROOTLESS, "strict")],
    indirect=["lan"],
)
def test_an_agent_reads_and_writes_the_volumes_of_a_later_pod(lan, mode):
    machine = lan[1]
    if mode == "strict":
        skip_without_private_network(lan.user)
        busybox_image.write_image(machine)
    machine(f"podling image load image && {UP} --strict" if mode == "strict" else UP)
    image = busybox_image.IMAGE if mode == "strict" else "busybox"
    following = {"mountPropagation": "HostToContainer"}
    agent = run(machine, "agent", image, following, pods={"hostPath": {"path": PODS}})
    machine.apply(CLAIM)
    app = run(machine, "app", image, data=CLAIMED, scratch={"emptyDir": {}})
    app("echo rows >/data/file; mkdir /data/scratch; echo notes >/scratch/file")
    uids = machine("podling kubectl get pods agent app -o jsonpath={..metadata.uid}").split()
    volume = machine("podling kubectl get pvc data -o jsonpath={.spec.volumeName}")

    assert set(agent("ls /pods").split()) == set(uids)
    plugins = f"/pods/{uids[1]}/volumes/*"
    claimed, scratch = agent(f"echo {plugins}/{volume}/mount {plugins}/scratch").split()
    assert agent(f"cat {claimed}/file {scratch}/file") == "rows\nnotes\n"
    agent(f"echo restored | tee {claimed}/new {scratch}/new")
    assert app("cat /data/new /scratch/new") == "restored\n" * 2
    # Velero can also give the path that it found to another pod.
    mover = run(machine, "mover", image, data={"hostPath": {"path": f"/var/lib/kubelet{claimed}"}})
    assert mover("cat /data/new") == "restored\n"

    machine("podling kubectl delete pod app && podling down --purge --keep-volumes")
    assert list((machine.layout.root / "data").iterdir()) == [machine.layout.volumes]
    assert [each.read_text() for each in machine.layout.volumes.glob("*/*/*/file")] == ["rows\n"]
