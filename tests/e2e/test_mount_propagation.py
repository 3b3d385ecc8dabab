"""A pod that does with mounts and loop devices what a CSI driver does, on a real node."""

import json
import os
from functools import partial

import pytest

from tests import abilities, manifests
from tests.node.kubelet.volumes.mounting import bind, hung, points

pytestmark = [
    pytest.mark.release,
    pytest.mark.e2e,
    abilities.needs(abilities.MOUNT),
]

PLUGINS = "/var/lib/kubelet/plugins"
WAIT_FOR_GO = "until [ -e /tmp/go ]; do sleep 0.1; done; sleep 0.5"
STAGED = "plugins/kubernetes.io/csi/disk/globalmount"


def mounting(paths: dict[str, str]) -> dict:
    """The fields of a pod with each host path at the same place, with the given propagation."""
    container = {
        "terminationMessagePath": "/tmp/end",  # By default it would be made in the machine's /dev.
        "securityContext": {"privileged": "Bidirectional" in paths.values()},
        "volumeMounts": [
            {"name": f"v{number}", "mountPath": path, "mountPropagation": propagation}
            for number, (path, propagation) in enumerate(paths.items())
        ],
    }
    volumes = [{"name": f"v{n}", "hostPath": {"path": path}} for n, path in enumerate(paths)]
    return {"container": container, "volumes": volumes}


pod = partial(
    manifests.pod,
    container_name="c",
    command=["sleep", "600"],
    terminationGracePeriodSeconds=1,
    **mounting({}),
)


@pytest.fixture
def run(podling, tmp_path):
    podling("up", "--replicas", "1", "--nodes", "1", "--network", "loopback")

    def run(*pods: dict, wait: bool = True) -> None:
        (tmp_path / "pods.json").write_text("\n".join(map(json.dumps, pods)))
        podling("kubectl", "apply", "-f", str(tmp_path / "pods.json"))
        if wait:
            names = [f"pod/{each['metadata']['name']}" for each in pods]
            podling("kubectl", "wait", "--for=condition=Ready", "--timeout=40s", *names)

    return run


def test_what_a_driver_mounts_reaches_the_node_and_outlives_the_driver(podling, run, tmp_path):
    def shell(name: str, script: str) -> str:
        return podling("kubectl", "exec", name, "--", "sh", "-ec", script).strip()

    root, data = podling.root / "data/node-1/kubelet", tmp_path / "data"
    data.mkdir()
    (data / "file").write_text("precious")
    both = dict.fromkeys(["/var/lib/kubelet", PLUGINS], "Bidirectional")
    driver = pod("driver", **mounting({**both, "/dev": "None", str(data): "None"}))
    run(pod("bystander", **mounting({"/var/lib/kubelet": "None"})))
    assert points(root) == ["secrets"]
    run(driver, pod("watcher", **mounting({PLUGINS: "HostToContainer"})))
    staged = f"/var/lib/kubelet/{STAGED}"
    shell("driver", f"mkdir -p {staged}; mount --bind {data} {staged}")
    assert shell("watcher", f"cat {staged}/file") == "precious"
    podling("kubectl", "delete", "pod", "driver")
    run(driver, pod("later", **mounting({"/var/lib/kubelet": "None"})), pod("unrelated"))
    assert points(root) == [".", STAGED, "secrets"]
    assert shell("later", f"cat {staged}/file") == "precious"
    assert "globalmount" not in shell("unrelated", "cat /proc/self/mountinfo")
    shell("driver", f"umount {staged}; rmdir {staged}")
    assert points(root) == [".", "secrets"]
    assert "FieldsNotApplied" not in podling("kubectl", "get", "events")

    shell("driver", f"mkdir {staged}; mount --bind {data} {staged}")
    podling("down", "--purge")
    assert points(tmp_path) == []
    assert (data / "file").read_text() == "precious"


def test_a_volume_inside_a_bidirectional_one_is_not_mounted_on_the_node(podling, run):
    root = podling.root / "data/node-1/kubelet"
    driver = pod("driver", **mounting({PLUGINS: "Bidirectional"}))
    container = driver["spec"]["containers"][0]
    container["terminationMessagePath"] = f"{PLUGINS}/end"
    container["volumeMounts"].append({"name": "own", "mountPath": f"{PLUGINS}/disk/own"})
    driver["spec"]["volumes"].append({"name": "own", "emptyDir": {}})
    run(driver)
    script = f"cd {PLUGINS}; touch disk/own/file; mkdir later; mount --bind disk/own later"
    podling("kubectl", "exec", "driver", "--", "sh", "-ec", script)
    assert points(root) == [".", "plugins/later", "secrets"]
    assert os.listdir(root / "plugins/later") == ["file"]
    assert os.listdir(root / "plugins/disk/own") == []

    bind(root / "plugins/later", root / "plugins/of-node")
    assert podling("kubectl", "exec", "driver", "--", "ls", f"{PLUGINS}/of-node") == "file\n"


@pytest.mark.skipif(not os.path.exists("/dev/loop-control"), reason="no loop devices")
def test_a_loop_device_that_a_driver_binds_on_a_file_is_a_block_volume(podling, run):
    run(pod("driver", **mounting({PLUGINS: "Bidirectional", "/dev": "None"})))
    in_driver = ("kubectl", "exec", "driver", "--", "sh", "-ec")
    script = f"cd {PLUGINS}; echo blocks >disk; truncate -s 1M disk; losetup --find --show disk"
    device = podling(*in_driver, script).strip()
    try:
        podling(*in_driver, f"cd {PLUGINS}; touch device; mount --bind {device} device")
        size = {"accessModes": ["ReadWriteOnce"], "volumeMode": "Block", "storageClassName": ""}
        volume = {"capacity": {"storage": "1Mi"}, "hostPath": {"path": f"{PLUGINS}/device"}}
        claim = {"resources": {"requests": {"storage": "1Mi"}}}
        head = {"apiVersion": "v1", "metadata": {"name": "raw"}}
        run(
            {**head, "kind": "PersistentVolume", "spec": size | volume},
            {**head, "kind": "PersistentVolumeClaim", "spec": size | claim},
            wait=False,
        )
        user = pod("user", volumes=[{"name": "v", "persistentVolumeClaim": {"claimName": "raw"}}])
        user["spec"]["containers"][0]["volumeDevices"] = [{"name": "v", "devicePath": "/dev/raw"}]
        run(user)
        assert podling("kubectl", "exec", "user", "--", "head", "-c6", "/dev/raw") == "blocks"
    finally:
        podling(*in_driver, f"losetup --detach {device}")


@pytest.mark.parametrize("takes_requests", [False, True])
def test_a_file_system_that_hangs_holds_up_only_its_own_pods(podling, run, takes_requests):
    volume = podling.root / "data/node-1/kubelet/plugins/fuse"
    late = pod("late", **mounting({f"{PLUGINS}/fuse": "None"}))
    first = {"name": "first", "image": "busybox", "command": ["sh", "-c", WAIT_FOR_GO]}
    late["spec"]["initContainers"] = [first]
    run(late, wait=False)
    initializing = "--for=jsonpath={.status.initContainerStatuses[0].state.running}"
    podling("kubectl", "wait", initializing, "pod/late")
    with hung(volume, takes_requests=takes_requests):
        # One pod meets it in the runtime, the other in the kubelet.
        podling("kubectl", "exec", "late", "-c", "first", "--", "touch", "/tmp/go")
        run(pod("early", **mounting({f"{PLUGINS}/fuse": "None"})), wait=False)
        podling("kubectl", "wait", "--for=condition=Initialized", "pod/late")
        run(pod("other", **mounting({PLUGINS: "None"})))
        assert podling("kubectl", "exec", "other", "--", "echo", "fine") == "fine\n"
        podling("kubectl", "delete", "pod", "early", "--timeout=30s")
        podling("down")
        assert points(podling.root) == []
