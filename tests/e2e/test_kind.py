"""The `kind` of `podling kind`, called as scripts call it."""

import base64
import json
import os
import shutil
import socket
import subprocess
import tarfile
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import yaml

from podling.cluster.private_files import locked
from podling.node import user_home
from tests import manifests
from tests.e2e.shell import PODLING, Shell
from tests.e2e.waiting import fetch_directly
from tests.node.images import made_images
from tests.ports import free_ports
from tests.waiting import eventually

pytestmark = pytest.mark.e2e

HEAD = "kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\n"
ECHO = """import socket
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind(("", 5300))
while True: server.sendto(*server.recvfrom(16))"""


@pytest.fixture
def sh(tmp_path: Path):
    # Without this record, a new cluster could take the network of another test's stopped one.
    recent = user_home.cache() / "networks"
    recent.mkdir(parents=True, exist_ok=True)
    (tmp_path / ".cache/podling").mkdir(parents=True)
    (tmp_path / ".cache/podling/networks").symlink_to(recent)

    def sh(script: str, typed: str = "", code: int = 0) -> str:
        """Return the standard output of a script, or its errors if it is meant to fail."""
        done = subprocess.run(
            ["sh", "-ec", f'eval "$(podling kind)"; {script}'],
            input=typed,
            capture_output=True,
            text=True,
            cwd=tmp_path,
            env={"HOME": str(tmp_path), "PATH": f"{PODLING.parent}:{os.environ['PATH']}"},
            check=False,
        )
        assert done.returncode == code, done.stderr
        return done.stderr if code else done.stdout

    yield sh
    sh("kind delete clusters --all")


def answers(port: int, host: str) -> bool:
    request = urllib.request.Request(f"http://127.0.0.1:{port}/", headers={"Host": host})
    try:
        fetch_directly(request, timeout=5)
    except OSError:
        return False
    return True


def echoes(port: int) -> bool:
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(1)
        client.sendto(b"hello", ("127.0.0.1", port))
        try:
            return client.recv(16) == b"hello"
        except OSError:
            return False


@pytest.mark.ci_root
def test_clusters_come_and_go_with_their_contexts(sh, tmp_path: Path) -> None:
    assert sh("kind get clusters") == ""
    sh("kind create cluster; touch own; kind -v=1 create --name=b cluster --kubeconfig own")
    assert sh("kind get clusters; kind get nodes -A; kubectl config current-context").split() == [
        "b", "kind", "b-control-plane", "kind-control-plane", "kind-kind",
    ]  # fmt: skip
    assert "already exist" in sh("KIND_CLUSTER_NAME=b kind create cluster", code=1)
    assert "standard (default)" in sh("kubectl --kubeconfig own get storageclass")
    assert sh("kind get kubeconfig >k; kubectl --kubeconfig k get nodes -o name").split() == [
        "node/kind-control-plane"
    ]

    made_images.write_layout(
        tmp_path / "layout", {"shop:1": made_images.image([made_images.layer({"a": b"x"})])}
    )
    with tarfile.open(tmp_path / "shop.tar", "w") as file:
        file.add(tmp_path / "layout", ".")
    sh("cat shop.tar | kind load --name b image-archive /dev/stdin")
    assert "shop:1" in sh("podling --dir ~/.podling-kind/b image list")
    assert "unknown node" in sh("kind load image-archive shop.tar --nodes x", code=1)

    engines = tmp_path / "engines"
    engines.mkdir()
    (engines / "podman").symlink_to(shutil.which("false"))
    (engines / "docker").write_text('#!/bin/sh\n[ "$*" = "save a.test/cart:2" ] && cat shop.tar')
    (engines / "docker").chmod(0o755)
    load = f"PATH={engines}:$PATH kind load docker-image --name b"
    assert 'image: "lost" not present locally' in sh(f"{load} lost", code=1)
    sh(f"{load} a.test/cart:2")
    sh("kubectl --kubeconfig own run cart --image=a.test/cart:2 --image-pull-policy=Never -- /a")
    events = "kubectl --kubeconfig own get events --field-selector reason=Pulled"
    eventually(lambda: "a.test/cart:2" in sh(events), 60, lambda: "the node to find the image")
    assert "cart" not in sh("podling --dir ~/.podling-kind/kind image list")

    sh("kind delete cluster -n b --kubeconfig own; kind delete cluster -n b")
    sh("podling --dir ~/.podling-kind/kind down --purge")
    assert sh("kind get clusters") == ""
    for path in "own", ".kube/config":
        left = yaml.safe_load((tmp_path / path).read_text())
        assert left["clusters"] == left["users"] == left["contexts"] == []


@pytest.mark.release
def test_nodes_and_ports_are_kept_across_a_restore_and_a_restart(sh, tmp_path) -> None:
    api, web, direct = free_ports(3)
    config = f"""{HEAD}name: shop
networking: {{apiServerPort: {api}}}
nodes:
- role: control-plane
  extraPortMappings:
  - {{containerPort: 80, hostPort: {web}}}
  - {{containerPort: 30080, hostPort: {direct}}}
  - {{containerPort: 30053, hostPort: {direct}, protocol: UDP}}
- {{role: worker, labels: {{tier: web}}}}
"""
    sh("kind create cluster --config - --image kindest/node:v1.33.1", config)
    assert '"gitVersion":"v1.33.1' in sh("kubectl get --raw /version").replace(" ", "")
    assert f"https://127.0.0.1:{api}" in sh("kind get kubeconfig -n shop")
    sh(
        "podling --dir ~/.podling-kind/shop image map web -- python3 -m http.server 8000;"
        "kubectl create deployment web --image=web;"
        "kubectl create service nodeport web --tcp=80:8000 --node-port=30080;"
        "kubectl create ingress web --rule='web.localhost/*=web:80';"
        f"podling --dir ~/.podling-kind/shop image map echo -- python3 -c '{ECHO}';"
        "kubectl create deployment echo --image=echo;"
        "kubectl create service nodeport echo --tcp=53:5300 --node-port=30053 "
        "--dry-run=client -o yaml | sed s/TCP/UDP/ | kubectl create -f -"
    )
    eventually(lambda: echoes(direct), 60, lambda: "the NodePort for UDP")
    eventually(lambda: answers(direct, "any"), 60, lambda: "the NodePort")
    sh("kind export logs out --name shop")
    assert list(tmp_path.glob("out/shop-worker/pods/default_web-*/web/0.log"))
    assert (tmp_path / "out/shop-control-plane/kubelet.log").stat().st_size

    podling = Shell(tmp_path / ".podling-kind/shop")
    podling("backup", str(tmp_path / "saved"))
    podling("down", "--purge")
    podling.wait_until_gone()
    podling("up", "--restore", str(tmp_path / "saved"))
    podling("down", "--grace-period=1")
    podling.wait_until_gone()
    podling("up")
    sh("kind export kubeconfig -n shop")
    control, worker = json.loads(sh("kubectl get nodes -o json"))["items"]
    assert control["metadata"]["name"] == "shop-control-plane"
    assert control["spec"]["taints"][0]["key"] == "node-role.kubernetes.io/control-plane"
    assert worker["metadata"]["labels"]["tier"] == "web"
    eventually(lambda: answers(web, "web.localhost"), 60, lambda: "the Ingress")


@pytest.mark.ci_root
def test_what_cannot_be_honored_creates_nothing(sh, tmp_path: Path) -> None:
    error = sh("kind create cluster --config=-", HEAD + "networking: {ipFamily: dual}", code=1)
    assert "networking.ipFamily: dual" in error
    assert "not a valid cluster name" in sh("kind delete cluster --name ..", code=1)
    assert not (tmp_path / ".podling-kind").exists()
    assert "podling up" in sh("podling create cluster", code=2)


@pytest.mark.ci_root
def test_bad_surroundings_get_advice_that_fits_kind(sh) -> None:
    assert "larger than 256 KiB" in sh(
        "yes | head -c 1000000 | kind create cluster --config -", code=1
    )
    assert "has a colon" in sh('eval "$(XDG_CACHE_HOME=$PWD/a:b podling kind)"', code=1)
    foreign = "mkdir -p .podling-kind/kind/data; touch .podling-kind/kind/data/mine"
    error = sh(f"{foreign}; kind create cluster", code=1)
    assert "another --name" in error
    assert "--dir" not in error


def at_once(sh, home: Path, *commands: str) -> str:
    """Let commands queue for one cluster, release them together, and return what they said."""
    (home / ".podling-kind").mkdir(exist_ok=True)
    logs = [home / f"said-{number}" for number in range(len(commands))]
    script = "".join(f"kind {each} 2>{log} & " for each, log in zip(commands, logs, strict=True))
    for log in logs:
        log.write_text("")

    def are_waiting() -> bool:
        return all("waiting for another kind" in log.read_text() for log in logs)

    with ThreadPoolExecutor() as pool, locked(home / ".podling-kind/.kind.lock"):
        running = pool.submit(sh, f"{script} wait")
        eventually(lambda: are_waiting() or running.done(), 120, lambda: "the commands to wait")
        assert are_waiting()
    return "".join(log.read_text() for log in logs)


@pytest.mark.ci_root
def test_simultaneous_commands_take_turns(sh, tmp_path: Path) -> None:
    said = at_once(sh, tmp_path, "create cluster", "create cluster")
    assert (said.count("Set kubectl context"), said.count("already exist")) == (1, 1)
    assert " Ready " in sh("kubectl get nodes")

    at_once(sh, tmp_path, "delete cluster", "load image-archive -", "export kubeconfig")
    assert not list((tmp_path / ".podling-kind").iterdir())
    assert not yaml.safe_load((tmp_path / ".kube/config").read_text())["contexts"]


CONFIGURED = """nodes:
- extraMounts:
  - {hostPath: ./files, containerPath: /node}
  - {hostPath: ./static.json, containerPath: /etc/kubernetes/manifests/static.json}
kubeadmConfigPatches:
- |
  kind: ClusterConfiguration
  apiServer:
    extraVolumes: [{name: a, hostPath: /node, mountPath: /pod}]
    extraArgs:
      audit-policy-file: /pod/policy.yaml
      audit-log-path: /pod/logs/audit.log
      service-node-port-range: 20000-20001
      service-account-issuer: https://issuer.test
      service-account-jwks-uri: https://keys.test
      service-account-max-token-expiration: 2h
      api-audiences: shop
  ---
  kind: KubeletConfiguration
  systemReserved: {cpu: 100m}
  kubeReserved: {cpu: 150m}
"""


@pytest.mark.release
def test_the_settings_of_the_file_are_in_force(sh, tmp_path: Path) -> None:
    (tmp_path / "files").mkdir()
    (tmp_path / "files/policy.yaml").write_text(
        "apiVersion: audit.k8s.io/v1\nkind: Policy\n"
        "rules: [{level: Request, resources: [{resources: [services]}]}]"
    )
    container = {"name": "c", "image": "absent", "imagePullPolicy": "Never"}
    (tmp_path / "static.json").write_text(json.dumps(manifests.pod("static", container)))
    sh("kind create cluster --config -", HEAD + CONFIGURED)

    sh("kubectl create service nodeport a --tcp=80 --node-port=20000")
    assert "nodePort: 20001" in sh("kubectl create service nodeport b --tcp=80 -o yaml")
    assert '"nodePort":20000' in (tmp_path / "files/logs/audit.log").read_text()
    token = sh("kubectl create sa a >&2; kubectl create token a --duration=9h")
    claims = json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))
    assert (claims["iss"], claims["aud"]) == ("https://issuer.test", ["shop"])
    assert claims["exp"] - claims["iat"] == 7200
    assert "https://keys.test" in sh("kubectl get --raw /.well-known/openid-configuration")
    node = json.loads(sh("kubectl get node kind-control-plane -o json"))["status"]
    assert node["allocatable"]["cpu"] == f"{int(node['capacity']['cpu']) * 1000 - 250}m"

    wanted = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
    volumes = [
        {"name": "a", "hostPath": {"path": "/node/made", "type": "FileOrCreate"}},
        {"name": "b", "ephemeral": {"volumeClaimTemplate": {"spec": wanted}}},
    ]
    container["volumeMounts"] = [{"name": name, "mountPath": f"/{name}"} for name in "ab"]
    sh("kubectl create -f -", json.dumps(manifests.pod("user", container, volumes=volumes)))
    eventually((tmp_path / "files/made").exists, 60, lambda: sh("kubectl get events"))
    assert "rancher.io/local-path" in sh("kubectl get storageclass standard")
    assert "Bound" in sh("kubectl get pvc")
    eventually(lambda: "static-kind" in sh("kubectl get pods"), 60, lambda: "the static pod")

    # These are the selectors for which e2e-framework's CreateCluster waits.
    def count(selector: str) -> int:
        return len(sh(f"kubectl get pods -A -o name -l '{selector}'").split())

    components = "component in (etcd,kube-apiserver,kube-controller-manager,kube-scheduler)"
    add_ons = "k8s-app in (kindnet,kube-dns,kube-proxy)"
    sh("kubectl -n kube-system delete pods -l k8s-app=kube-dns --timeout=60s")
    eventually(lambda: (count(components), count(add_ons)) == (4, 3), 60, lambda: "the pods")
    assert "addresses" not in sh("kubectl -n kube-system get endpointslices -o yaml")
