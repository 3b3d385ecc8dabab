"""docs/guide/growing.md, word for word, with etcd, containerd and Kubernetes' own programs."""

import json
import re
import shutil
from functools import partial
from pathlib import Path

import pytest

from podling.kube.objects.meta import Object
from tests.docs.guide_runner import File, missing_lines, steps
from tests.e2e.pki import Pki
from tests.machines import real_node
from tests.machines.busybox_image import CONTAINERD, IMAGE, write_image
from tests.machines.lan import Lan, Machine, until
from tests.referee import PROGRAMS
from tests.waiting import eventually

pytestmark = [pytest.mark.foreign("growing"), pytest.mark.timeout(1200)]

GUIDE = (Path(__file__).parents[2] / "docs/guide/growing.md").read_text()
COMMAND = re.compile(r"^vm(\d)\$ ((?:.*\\\n)*.*)\n((?:(?!vm\d\$|```).*\n)*)", re.MULTILINE)
CSR = "csr-6k68b"
MEMBERS = (11, 12, 13)
ETCD = ",".join(f"https://192.168.77.{number}:2379" for number in MEMBERS)
OURS, THEIRS = "podling kubectl", "kubectl --kubeconfig admin.conf"
NODES = {"old": "node-vm2", "new": "vm3"}
"""The node of each workload."""
KINDS = (
    "all,secrets,configmaps,serviceaccounts,endpointslices,controllerrevisions,pvc,pdb,ingresses,"
    "crds,widgets,storageclasses,runtimeclasses"
)
GATED = ("terminatingReplicas", 0), ("maxUnavailable", 1)
"""Alpha fields of 1.34 that Podling stores but hides, and kube-apiserver shows."""
OVER_GRPC = """
from podling.connect import grpc_channel
from podling.controlplane.clusterpb import cluster_pb2 as pb, cluster_pb2_grpc
pods = cluster_pb2_grpc.PodsStub(grpc_channel(".podling"))
pod, data = {"namespace": "default", "name": "set-0"}, bytes(range(256)) * 8000
print(b"".join(each.data for each in pods.Logs(pb.LogsRequest(**pod), 60)))
start = pb.ExecStart(**pod, command=["sh", "-c", "cat; echo no >&2; exit 3"])
*output, last = pods.Exec(iter([pb.ExecRequest(start=start), pb.ExecRequest(stdin=data)]), 60)
print(b"".join(each.stdout for each in output) == data)
print(b"".join(each.stderr for each in output), last.exit_code)
"""


class Reader:
    """Types the guide's commands on its machines."""

    def __init__(self, lan: Lan) -> None:
        self._lan = lan
        self._words: dict[str, str] = {}

    def follow(self, heading: str) -> None:
        text = GUIDE.split(f"# {heading}\n")[1].split("\n##")[0]
        for step in steps(text):
            if isinstance(step, File):
                (self._lan[1].home / step.name).write_text(step.text)
        for number, command, expected in COMMAND.findall(text):
            machine = self._lan[int(number)]
            if command == "sh join.sh":
                shutil.copy(self._lan[1].home / "join.sh", machine.home)
            line = re.sub(f"TOKEN|{CSR}", lambda word: self._words[word[0]], command)
            line = f"export ETCD={ETCD} PATH=~/bin:{PROGRAMS}:$PATH; {line}"
            printed = until_shown(machine, line, expected) if expected else machine(line)
            for word, pattern in {"TOKEN": r"--token (\S+)", CSR: r"(csr-\w+)"}.items():
                if found := re.search(pattern, printed):
                    self._words[word] = found[1]


def until_shown(machine: Machine, line: str, expected: str) -> str:
    """Repeat a query until it prints the lines that the guide shows, and return its output."""
    query = partial(until, machine, line)
    eventually(lambda: not missing_lines(expected, query()), 90, query)
    return query()


def start_etcd(lan: Lan) -> None:
    pki = Pki(lan.folder, "etcd")
    pki.issue("client")
    shutil.copytree(pki.authority.parent, lan[1].home, dirs_exist_ok=True)
    peers = {lan[number]: f"http://{lan[number].address}:2380" for number in MEMBERS}
    cluster = ",".join(f"{member.name}={url}" for member, url in peers.items())
    for (member, peer), url in zip(peers.items(), ETCD.split(","), strict=True):
        pki.issue(name := member.name, member.address)
        shutil.copytree(pki.authority.parent, member.home, dirs_exist_ok=True)
        member(
            f"{PROGRAMS}/etcd --name {name} --initial-cluster {cluster} --listen-peer-urls {peer} "
            f"--initial-advertise-peer-urls {peer} --listen-client-urls {url} "
            f"--advertise-client-urls {url} --cert-file {name}.crt --key-file {name}.key "
            "--trusted-ca-file ca.crt --client-cert-auth >etcd.log 2>&1 &"
        )
    for member in peers:
        until(member, "cat etcd.log", "ready to serve client requests")


def workload(kind: str, name: str, node: str) -> Object:
    script = "echo started; exec httpd -f -p 8080 -h /www"
    pod = {
        "containers": [{"name": "c", "image": IMAGE, "command": ["sh", "-c", script]}],
        "nodeSelector": {"kubernetes.io/hostname": node},
    }
    template = {"metadata": {"labels": {"app": name}}, "spec": pod}
    spec = {"selector": {"matchLabels": {"app": name}}, "template": template}
    return {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def start_workloads(first: Machine) -> None:
    first.apply(workload("StatefulSet", "set", "vm3"), workload("DaemonSet", "daemon", "vm3"))
    for name, node in NODES.items():
        first.apply(workload("Deployment", name, node))
        first(f"{OURS} expose deployment {name} --port 80 --target-port 8080 --type NodePort")
    for name in ("deploy/old", "deploy/new", "sts/set", "ds/daemon"):
        first(f"{OURS} rollout status {name} --timeout 90s")


def check_traffic(lan: Lan, kubectl: str) -> None:
    first = lan[1]
    for called in NODES:
        until(first, f"{kubectl} logs deploy/{called}", "started")
        pod = first(f"{kubectl} get pods -l app={called} -o jsonpath={{..podIP}}").split()[0]
        name = f"{called}.default.svc.cluster.local"
        service = first(f"{kubectl} get service {called} -o jsonpath={{..clusterIP}}")
        port = first(f"{kubectl} get service {called} -o jsonpath={{..nodePort}}")
        for caller in NODES:
            inside = f"{kubectl} exec deploy/{caller} -- timeout 5"
            until(first, f"{inside} nslookup -type=a {name}", service)
            for target in (f"{pod}:8080", service):
                until(first, f"{inside} wget -qO- {target}", "hello")
        for node in (lan[2], lan[3]):
            until(lan[MEMBERS[0]], f"curl -sSm 5 {node.address}:{port}", "hello")


def check_grpc(first: Machine) -> None:
    (first.home / "over_grpc.py").write_text(OVER_GRPC)
    assert first("python over_grpc.py").splitlines() == [r"b'started\n'", "True", r"b'no\n' 3"]


def objects(first: Machine, kubectl: str) -> dict[str, Object]:
    """Return the objects by UID, except the API server's own endpoints, which each one rewrites."""
    text = first(f"{kubectl} get {KINDS} -o json --show-managed-fields 2>/dev/null")
    listed = json.loads(
        text, object_pairs_hook=lambda pairs: dict(p for p in pairs if p not in GATED)
    )
    return {
        o["metadata"]["uid"]: o for o in listed["items"] if o["metadata"]["name"] != "kubernetes"
    }


def containers(first: Machine, kubectl: str) -> set[str]:
    pods = json.loads(first(f"{kubectl} get pods -o json"))["items"]
    assert not [pod["metadata"]["name"] for pod in pods if "deletionTimestamp" in pod["metadata"]]
    return {each["containerID"] for pod in pods for each in pod["status"]["containerStatuses"]}


def test_a_cluster_grows_into_kubernetes(lan: Lan) -> None:
    first, reader = lan[1], Reader(lan)
    start_etcd(lan)
    reader.follow("Before you begin")
    shutil.copy(Path(__file__).with_name("growing.yaml"), first.home)
    until(first, f"{OURS} apply -f growing.yaml")  # The Widget has to wait for its definition.
    token, before = first(f"{OURS} create token default").strip(), objects(first, OURS)

    reader.follow("To etcd")
    assert objects(first, OURS).keys() >= before.keys()
    reader.follow("The way back")

    write_image(lan[2])
    lan[2](f"podling image load image && podling image save {IMAGE} -o image.tar")
    shutil.copy(lan[2].home / "image.tar", lan[3].home)
    (lan[3].home / "containerd.toml").write_text(CONTAINERD.replace("/mnt/cni", "/etc/cni/net.d"))
    with real_node.confined(lan[3], f"{PROGRAMS}:/usr/sbin:/usr/bin"):
        lan[3]("bin/containerd >containerd.log 2>&1 &")
        until(lan[3], "ctr -n k8s.io images import image.tar")
        reader.follow("To real nodes")
        start_workloads(first)
        check_traffic(lan, OURS)
        check_grpc(first)
        until(first, f"{OURS} top node vm3", "Mi")
        until(first, f"{OURS} top pod -l app=new", "Mi")
        running = containers(first, OURS)

        reader.follow("To the real control plane")
        before = objects(first, OURS)
        reader.follow("Switching over")
        assert objects(first, THEIRS) == before
        reader.follow("The scheduler and the controllers")
        anyone = (
            f"kubectl -s https://{first.address}:6443 --certificate-authority .podling/pki/ca.crt"
        )
        assert "default:default" in first(f"{anyone} --token {token} auth whoami")
        for name in ("deploy/new", "sts/set"):
            first(f"{THEIRS} scale {name} --replicas 2")
            first(f"{THEIRS} rollout status {name} --timeout 120s")
        check_traffic(lan, THEIRS)
        assert containers(first, THEIRS) > running
        revisions = first(f"{THEIRS} get controllerrevisions,replicasets -o jsonpath={{..uid}}")
        assert set(revisions.split()) <= before.keys(), "a rollout has begun"

        first(f"{THEIRS} set env deploy/old --from secret/password")
        first(f"{THEIRS} rollout status deploy/old --timeout 120s")
        until(first, f"{THEIRS} exec deploy/old -- env", "swordfish")
