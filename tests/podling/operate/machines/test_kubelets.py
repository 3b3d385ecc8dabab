"""A machine with Kubernetes' own kubelet gets a Node, the least rights, and a working script."""

import base64
import json
import shlex
from dataclasses import replace
from ipaddress import IPv4Address

import pytest

from podling.cluster.machines import roster
from podling.cluster.machines.roster import Machine, MachineError, Roster
from podling.cluster.waiting import Deadline
from podling.kube import kinds
from podling.kube.objects import meta
from podling.node.network.peers.peer_network import ROUTED_LABEL
from podling.operate.machines.kubelets import KubeletSpec, admit
from tests.podling.cluster.served import node

SPEC = KubeletSpec("big", IPv4Address("192.0.2.9"), "", 1_800_000_000)
MACHINES = Machine("a", "192.0.2.1", "uid-a"), Machine("c", "192.0.2.3", "uid-c", "node")
"""Nothing connects to these addresses."""


@pytest.fixture(autouse=True)
def private_cluster(served):
    served.join()
    served.change(network="10.1.0.0/16", dns_address="10.1.0.10", pod_encryption="none")
    roster.save(Roster(7, MACHINES), served.layout)
    pod_range = {"spec": {"podCIDR": "10.1.66.0/24"}}

    def allocate(_):
        served.api.call("PATCH", kinds.NODE.path("", "big"), pod_range)
        del served.front.answers["GET /api/v1/nodes/big"]
        return 200, {"spec": {}}

    served.front.answers["GET /api/v1/nodes/big"] = allocate


def written_files(script):
    words = shlex.split(script, comments=True)
    return {word[1:]: words[at + 1] for at, word in enumerate(words) if word.startswith(">/")}


def test_the_token_lets_one_kubelet_in_and_all_of_it_goes_with_the_node(served):
    files = written_files(admit(served.layout, SPEC, Deadline(60)))
    own = served.api.get(kinds.NODE, "big")
    assert meta.labels(own)[ROUTED_LABEL] == "192.0.2.9"
    (secret,) = served.api.list(kinds.SECRET)
    data = {key: base64.b64decode(value).decode() for key, value in secret["data"].items()}
    assert (meta.key(secret), secret["type"]) == (
        f"kube-system/bootstrap-token-{data['token-id']}",
        "bootstrap.kubernetes.io/token",
    )
    assert data["usage-bootstrap-authentication"] == "true"
    assert data["expiration"] == "2027-01-15T08:00:00Z"
    assert (len(data["token-id"]), len(data["token-secret"])) == (6, 16)
    kubeconfig = json.loads(files["/etc/kubernetes/bootstrap-kubelet.conf"])
    assert kubeconfig["users"][0]["user"] == {"token": "{token-id}.{token-secret}".format_map(data)}
    authority = served.layout.certificate("ca").read_bytes()
    assert kubeconfig["clusters"][0]["cluster"] == {
        "server": served.cluster.replicas[0].api_url,
        "certificate-authority-data": base64.b64encode(authority).decode(),
    }
    bindings = served.api.list(kinds.CLUSTER_ROLE_BINDING)
    requests = "system:certificates.k8s.io:certificatesigningrequests"
    assert {each["roleRef"]["name"]: each["subjects"][0]["name"] for each in bindings} == {
        "system:node-bootstrapper": f"system:bootstrap:{data['token-id']}",
        f"{requests}:nodeclient": f"system:bootstrap:{data['token-id']}",
        f"{requests}:selfnodeclient": "system:node:big",
        "system:node-proxier": "system:node:big",
    }
    owner = {"apiVersion": "v1", "kind": "Node", "name": "big", "uid": meta.uid(own)}
    assert all(each["metadata"]["ownerReferences"] == [owner] for each in (secret, *bindings))
    dns = served.api.get(kinds.ENDPOINT_SLICE, "podling-dns", "kube-system")
    assert meta.labels(dns)["kubernetes.io/service-name"] == "kube-dns"
    assert dns["endpoints"][0]["addresses"] == ["10.1.254.1"]
    ports = [(each["name"], each["port"], each["protocol"]) for each in dns["ports"]]
    assert ports == [("dns", 53, "UDP"), ("dns-tcp", 53, "TCP")]


def test_the_script_routes_to_all_other_pods_and_may_be_made_again(served):
    served.api.add(kinds.NODE, node("node-a", podCIDR="10.1.64.0/24"))
    served.api.add(
        kinds.NODE, node("old", labels={ROUTED_LABEL: "192.0.2.8"}, podCIDR="10.1.65.0/24")
    )
    served.api.add(kinds.NODE, node("hollow-1", podCIDR="10.1.67.0/24"))
    served.api.add(kinds.NODE, node("big", labels={ROUTED_LABEL: "192.0.2.9"}))
    script = admit(served.layout, replace(SPEC, server="https://api.example:6443"), Deadline(60))
    files = written_files(script)
    assert "\numask 077\n" in script, "the files have a token"
    assert "https://api.example:6443" in files["/etc/kubernetes/bootstrap-kubelet.conf"]
    lines = files["/etc/kubernetes/start-kubelet"].splitlines()
    assert {line.removeprefix("ip route replace ") for line in lines if "route" in line} == {
        "10.1.0.0/16 via 192.0.2.3",  # That machine has no replica.
        "10.1.64.0/24 via 192.0.2.1",
        "10.1.65.0/24 via 192.0.2.8",
        "unreachable 10.1.66.0/24",
    }
    kubelet = json.loads(files["/etc/kubernetes/kubelet.json"])
    assert (kubelet["clusterDNS"], kubelet["clusterDomain"]) == (["10.1.0.10"], "cluster.local")
    assert kubelet["rotateCertificates"] and kubelet["serverTLSBootstrap"]
    assert kubelet["maxPods"] == served.cluster.max_pods
    trusted = files[kubelet["authentication"]["x509"]["clientCAFile"]]
    assert trusted == served.layout.certificate("ca").read_text().strip()
    pods, ports = json.loads(files["/etc/cni/net.d/10-podling.conflist"])["plugins"]
    assert pods["ipam"]["subnet"] == "10.1.66.0/24" and ports["capabilities"]["portMappings"]


def test_a_kubelet_that_could_not_work_is_refused_before_anything_is_created(served):
    def refused(reason, address="192.0.2.9", **fields):
        spec = replace(SPEC, address=IPv4Address(address), **fields)
        with pytest.raises(MachineError, match=reason):
            admit(served.layout, spec, Deadline(60))

    for address in ("127.0.0.1", "224.0.0.1", "0.0.0.0", "10.1.2.3"):
        refused("cannot be the address of another machine", address)
    refused("belongs to c, which runs Podling", "192.0.2.3")
    for server in ("http://api.example", "https://", "https://["):
        refused("--server must have the form", server=server)
    existing = node("old", labels={ROUTED_LABEL: "192.0.2.8"})
    served.front.answers["GET /api/v1/nodes"] = 200, {"items": [existing]}
    refused("the Node old already has that name", name="old")
    refused("the Node old already has that address", "192.0.2.8")
    roster.save(Roster(7, (replace(MACHINES[0], role="replica"),)), served.layout)
    refused("no node to serve DNS")
    served.change(pod_encryption="tls")
    refused("cannot have --pod-encryption tls")
    assert not served.front.asked("POST")
