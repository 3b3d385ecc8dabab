"""The same pods on Podling's runtime, and on containerd through `podling kubelet`."""

import json
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from podling.kube.objects.meta import Object
from tests.machines.busybox_image import CONTAINERD, IMAGE, write_image
from tests.machines.lan import USER, Lan, Machine
from tests.waiting import eventually

pytestmark = [
    pytest.mark.release,
    pytest.mark.skipif(not shutil.which("busybox"), reason="busybox is not installed"),
]

CASES = yaml.safe_load(Path(__file__).with_name("pods.yaml").read_bytes())
CNI = {
    "cniVersion": "0.4.0",
    "name": "pods",
    "type": "ptp",
    "ipam": {"type": "host-local", "subnet": "172.30.0.0/24"},
}
KUBELET = (
    "podling kubelet --container-runtime-endpoint unix:///run/containerd/containerd.sock "
    "--config kubelet.yaml --root-dir kubelet --log-dir log >>kubelet.log 2>&1 & echo $! >pid"
)
CONFIGURATION = {
    "kind": "KubeletConfiguration",
    "evictionHard": {"memory.available": "1Mi", "imagefs.available": "0%"},
    "containerLogMaxSize": "10Ki",
    "containerLogMaxFiles": 3,
    "containerLogMonitorInterval": "1s",
}


@pytest.fixture
def machine(lan: Lan) -> Machine:
    """With IMAGE in its store."""
    write_image(lan[1])
    lan[1]("podling image load image")
    return lan[1]


@pytest.fixture
def containerd(machine: Machine) -> Iterator[Machine]:
    """A cluster whose only node is a kubelet on containerd, which has no pod network yet."""
    if not (shutil.which("containerd") and Path("/usr/lib/cni").exists()):
        pytest.skip("containerd and containernetworking-plugins are not installed")
    (machine.home / "containerd.toml").write_text(CONTAINERD)
    (machine.home / "kubelet.yaml").write_text(json.dumps(CONFIGURATION))
    machine.root("mount -t tmpfs none /var/lib")
    machine("containerd --config containerd.toml >containerd.log 2>&1 &")
    until(machine, "ctr version")
    machine("podling up --replicas 1 --nodes 0 --timings upstream")
    machine(f"podling image save {IMAGE} -o image.tar && ctr -n k8s.io images import image.tar")
    machine(KUBELET)
    yield machine
    # Its cgroups are the host's.
    machine.run("kill -9 $(cat pid); ctr -n k8s.io tasks rm -f $(ctr -n k8s.io tasks ls -q)")
    machine.run("rmdir /sys/fs/cgroup/k8s.io /sys/fs/cgroup/*/k8s.io")


def pod_of(name: str, case: Object) -> Object:
    container = {"name": "c", "image": IMAGE, "command": ["sh", "-c", case.get("script", "")]}
    spec = {"restartPolicy": "Never", "containers": [container | case.get("container", {})]}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name},
        "spec": spec | case.get("pod", {}),
    }


def until(machine: Machine, line: str) -> None:
    """Wait for a command to succeed."""
    state = "podling kubectl get pods,nodes; podling kubectl events --types=Warning; tail *.log"
    eventually(
        lambda: not machine.run(line).returncode, 90, lambda: f"{line}\n{machine.run(state).stdout}"
    )


def check_cases(machine: Machine, *has: str) -> None:
    cases = {name: case for name, case in CASES.items() if case.get("needs") in (None, *has)}
    machine.apply(*(pod_of(name, case) for name, case in cases.items()))
    check_outcomes(machine, cases)


def check_outcomes(machine: Machine, cases: Object) -> None:
    get = f"podling kubectl get pods {' '.join(cases)}"
    until(machine, f"! {get} -o jsonpath={{..phase}} | grep -e Pending -e Running")
    for name, pod in zip(cases, json.loads(machine(f"{get} -o json"))["items"], strict=True):
        (status,), case = pod["status"]["containerStatuses"], cases[name]
        status |= status["state"]["terminated"]
        assert status | case.get("status", {}) == status, name
        assert case.get("says", "") in status.get("message", ""), name
        if "prints" in case:
            assert machine(f"podling kubectl logs {name} -c c").strip() == case["prints"], status


def check_debugging_and_forced_deletion(machine: Machine) -> None:
    script = 'trap "" TERM; sleep 601; sleep 601'
    machine.apply(
        pod_of("stubborn", {"script": script, "pod": {"terminationGracePeriodSeconds": 600}})
    )
    until(machine, "podling kubectl exec stubborn -- true")
    machine(f"podling kubectl debug stubborn --image {IMAGE} --target c -c debug -- ps")
    until(machine, "podling kubectl logs stubborn -c debug | grep 'sleep 601'")
    machine("podling kubectl delete pod stubborn --force --grace-period=0")
    until(machine, "! pgrep -f 'sleep 60[1]'")


def check_attach_and_port_forward(machine: Machine) -> None:
    script = 'httpd -p 8080 -h /www; touch /tmp/up; read line; echo "got $line"; sleep 2'
    machine.apply(pod_of("served", {"script": script, "container": {"stdin": True}}))
    until(machine, "podling kubectl exec served -- ls /tmp/up")
    machine("podling kubectl port-forward served 9080:8080 >forward.log 2>&1 & echo $! >forward")
    until(machine, "busybox wget -Y off -qO- http://127.0.0.1:9080 | grep hello")
    machine("kill $(cat forward)")
    assert "got it" in machine("(echo it; sleep 2) | podling kubectl attach -i served")


def test_pods_share_the_node_s_ipc_and_mounts_if_they_ask(machine: Machine) -> None:
    machine.root("mount --make-rshared /")
    machine("mkdir /run/shared && cd /run/shared && mkdir before later from-pod")
    machine("mount -t tmpfs none /run/shared/before && podling up --replicas 1 --nodes 1")
    ipc, volume = "readlink /proc/self/ns/ipc", {"name": "v", "hostPath": {"path": "/run/shared"}}

    def case(script: str, prints: str, privileged: bool = False, **mount: object) -> Object:
        container = {
            "volumeMounts": [{"name": "v", "mountPath": "/v", **mount}],
            "securityContext": {"privileged": privileged},
        }
        pod = {"volumes": [volume]}
        return {"script": script, "prints": prints, "pod": pod, "container": container}

    write = "touch /v/before/x 2>/dev/null && echo wrote || echo refused"
    later = "touch /v/waits; until cat /v/later/x 2>/dev/null; do sleep 0.1; done"
    mount = "mount -t tmpfs none /v/from-pod && echo pod >/v/from-pod/x"
    cases = {
        "host-ipc": {"pod": {"hostIPC": True}, "script": ipc, "prints": machine(ipc).strip()},
        "own-ipc": {"script": f"{ipc} | grep -cF '{machine(ipc).strip()}'", "prints": "0"},
        "read-only": case(write, "wrote", readOnly=True),
        "recursive": case(write, "refused", readOnly=True, recursiveReadOnly="IfPossible"),
        "to-container": case(later, "node", mountPropagation="HostToContainer"),
        "both-ways": case(mount, "", privileged=True, mountPropagation="Bidirectional"),
    }
    machine.apply(*(pod_of(name, each) for name, each in cases.items()))
    until(machine, "test -e /run/shared/waits")
    machine("mount -t tmpfs none /run/shared/later && echo node >/run/shared/later/x")
    check_outcomes(machine, cases)
    assert machine("cat /run/shared/from-pod/x") == "pod\n"
    modes = machine("podling kubectl get pod recursive -o jsonpath={.status..recursiveReadOnly}")
    assert modes == "Enabled Disabled"  # The second is its token's.
    machine("podling down --purge")


@pytest.mark.parametrize("lan", [0, USER], indirect=True)
def test_pods_on_our_runtime(machine: Machine, lan: Lan) -> None:
    machine("podling up --replicas 1 --nodes 1")
    check_cases(machine, "podling", "user" if lan.user else "root")
    check_debugging_and_forced_deletion(machine)
    machine.apply(pod_of("left", CASES["memory"] | {"script": "touch /v/left-behind; sleep 600"}))
    until(machine, "podling kubectl exec left -- ls /v/left-behind")
    machine(f"kill -s PWR {json.loads(machine.layout.lock('node-1').read_text())['pid']}")
    until(machine, "podling kubectl get nodes -o yaml | grep 'node is shutting down'")
    machine("podling down --purge && ! ls /dev/shm/podling-*/v/left-behind && ! ls .podling")


def test_pods_on_containerd(containerd: Machine) -> None:
    machine, network = containerd, {"name": "cni", "hostPath": {"path": "/mnt/cni"}}
    installer = {
        "pod": {"hostNetwork": True, "nodeName": machine.name, "volumes": [network]},
        "container": {"volumeMounts": [{"name": "cni", "mountPath": "/cni"}]},
        "script": f"echo '{json.dumps(CNI)}' >/cni/pods.conf",
    }
    until(machine, "podling kubectl get nodes -o wide | grep 'NotReady.*containerd://'")
    machine.apply(pod_of("cni", installer))
    check_cases(machine, "root")
    check_attach_and_port_forward(machine)
    check_debugging_and_forced_deletion(machine)

    talker = {"script": "trap exit TERM; while seq 1000; do sleep 0.2; done"}
    machine.apply(pod_of("talker", talker), pod_of("orphan", talker))
    until(machine, "ls log/pods/*orphan*/c/0.log.* && ls log/pods/*talker*/c/0.log.*")
    until(machine, "podling kubectl top pod talker")
    machine("kill -9 $(cat pid); podling kubectl delete pod orphan --force --grace-period=0")
    # This time with credentials as another cluster would hand them out.
    machine("cp -r kubelet/pki . && cp .podling/pki/ca.crt pki")
    machine("sed s,pki/admin,pki/kubelet, .podling/kubeconfig >kubeconfig")
    serving = "--tls-cert-file pki/kubelet.crt --tls-private-key-file pki/kubelet.key"
    machine(KUBELET.replace("--config", f"--kubeconfig kubeconfig {serving} --config"))
    until(machine, "! ls log/pods/*orphan* && podling kubectl exec talker -- true")
    assert len(list(machine.home.glob("log/pods/*talker*/c/*"))) <= 3

    machine("kill -s PWR $(cat pid)")
    until(machine, "podling kubectl get pod talker -o yaml | grep 'reason: Terminated'")
    machine("podling kubectl delete pods --all")
    until(
        machine, '[ -z "$(ctr -n k8s.io containers ls -q; find kubelet/pods log/* -mindepth 1)" ]'
    )
    assert "Traceback" not in (machine.home / "kubelet.log").read_text()


@pytest.mark.parametrize("lan", [USER], indirect=True)
def test_pods_on_our_runtime_through_its_socket(machine: Machine) -> None:
    machine("podling up --replicas 1 --nodes 0")
    machine("podling runtime --listen cri >runtime.log 2>&1 &")
    until(machine, "test -S cri")
    flags = "--container-runtime-endpoint cri --root-dir kubelet --log-dir log"
    machine(f"podling kubelet {flags} >kubelet.log 2>&1 &")
    check_cases(machine, "podling")
    check_debugging_and_forced_deletion(machine)
