"""Pods and Services in the subnets that a kind configuration names."""

import shutil
from functools import partial
from pathlib import Path

import pytest

from tests.e2e.echo_pods import CLIENT, REACH, SERVER, echo_pod, service
from tests.e2e.policy_objects import NO, YES
from tests.machines.lan import ROOTLESS, Lan
from tests.machines.pod_traffic import deploy, in_pod, python, serve
from tests.proxy.policy.objects import named, policy
from tests.waiting import eventually

CREATE = """podling kind create cluster --config - <<END
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
networking:
  podSubnet: 172.20.0.0/14
  serviceSubnet: 10.96.0.0/12
  apiServerAddress: 172.17.0.1  # This machine has no Docker.
  apiServerPort: 16443
nodes: [{}, {role: worker}]
kubeadmConfigPatches: ["{kind: ClusterConfiguration, networking: {dnsDomain: shop.test}}"]
END"""
SANDBOXED = {
    "apiVersion": "node.k8s.io/v1",
    "kind": "RuntimeClass",
    "metadata": {"name": "sandboxed"},
    "handler": "sandboxed",
}
SOURCE = "import socket, sys; print(socket.create_connection((sys.argv[1], 80)).getsockname()[0])"
CALL_API = """
import ssl, sys, urllib.request
tls = ssl.create_default_context(cafile="/var/run/secrets/kubernetes.io/serviceaccount/ca.crt")
for host in sys.argv[1:]:
    print(urllib.request.urlopen(f"https://{host}/version", context=tls, timeout=10).status)
"""


@pytest.mark.release
@pytest.mark.parametrize("lan", [0, ROOTLESS], indirect=True)
def test_traffic_and_policies_work_in_the_subnets(lan: Lan) -> None:
    if lan.user and not (shutil.which("pasta") and Path("/dev/net/tun").exists()):
        pytest.skip("needs pasta and /dev/net/tun")
    here, outside = lan[1], lan[2]
    serve(outside, python(SERVER, "80", ""))
    assert "other addresses" not in here(CREATE)
    here("podling --dir .podling-kind/kind backup saved; podling kind delete cluster")
    here("podling up --restore saved")
    here("podling kubectl --server https://127.0.0.1:16443 get nodes")
    here.apply(service("b", 80, clusterIP="10.100.0.15"))
    here.apply(SANDBOXED, echo_pod("c", "kind-worker", 80, runtimeClassName="sandboxed"))
    pods = deploy(here, echo_pod("a", "kind-control-plane", 80), echo_pod("b", "kind-worker", 80))
    assert all(address.startswith("172.20.") for address in pods.values())
    assert "10.96.0.10 " in here("podling kubectl get service -n kube-system kube-dns")

    targets = "b:80", "b.default.svc.shop.test.:80", "10.100.0.15:80", f"{pods['b']}:80"
    assert in_pod(here, "a", CLIENT, *targets) == [f"b {pods['a']}"] * 8
    assert in_pod(here, "a", CLIENT, f"{outside.address}:80") == [f"vm2 {here.address}"] * 2
    assert in_pod(here, "c", CLIENT, "b:80") == [f"b {pods['c']}"] * 2
    node = deploy(here, echo_pod("host", "kind-worker", 81, hostNetwork=True))["host"]
    assert in_pod(here, "host", SOURCE, "10.100.0.15") == [node], "which tells its node's proxy"
    api = "10.96.0.1", "kubernetes.default.svc.shop.test"
    assert in_pod(here, "a", CALL_API, *api) == ["200"] * 2

    reach = partial(in_pod, here, "a", REACH, *targets[2:])
    here.apply(policy("b", named("b"), ingress=[]))
    eventually(lambda: reach() == [NO] * 2, 60, reach)
    here.apply(
        policy("a", named("b"), ingress=[{"from": [{"ipBlock": {"cidr": "172.20.0.0/14"}}]}])
    )
    eventually(lambda: reach() == [YES] * 2, 60, reach)

    outside.root(f"ip route add 10.96.0.0/12 via {here.address}")
    assert outside(python(REACH, "10.100.0.15:80")).strip() == NO


@pytest.mark.release
def test_a_subnet_never_hides_the_machines_network(lan: Lan) -> None:
    up = "podling up --network 10.44.0.0/16 --pod-subnet"
    assert "this machine or another cluster uses" in lan[1].refuses(f"{up} 192.168.64.0/18")
    assert "too small" in lan[1].refuses(f"{up} 10.1.0.0/23")
    assert not lan[1].layout.root.exists()
