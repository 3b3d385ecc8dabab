"""`podling machine add-kubelet`, with kubectl in the kubelet's place. See also `test_growing`."""

import json

import pytest

from tests.machines.lan import Lan, until

ADD = "podling machine add-kubelet"


@pytest.mark.ci_root
def test_the_script_gives_a_machine_a_token_routes_and_dns(lan: Lan) -> None:
    (first,), new = lan.cluster(options="--network 10.44.0.0/16"), lan[2]
    script = first(f"{ADD} vm2 {new.address} 2>/dev/null")
    (new.home / "join.sh").write_text(script.replace("/etc/", "/mnt/"))
    new("sh join.sh && ln -s /bin/true kubelet && PATH=~:$PATH kubernetes/start-kubelet")

    allowed = new("kubectl --kubeconfig kubernetes/bootstrap-kubelet.conf auth can-i --list")
    assert "certificatesigningrequests.certificates.k8s.io/nodeclient" in allowed
    status = json.dumps({"status": {"addresses": [{"type": "InternalIP", "address": new.address}]}})
    patch = f"podling kubectl patch node vm2 --subresource status -p '{status}'"
    pods = first(f"{patch} -o jsonpath={{.spec.podCIDR}}")
    until(first, f"ip route | grep '{pods} via {new.address}'")
    dns = first("podling kubectl get endpointslice podling-dns -n kube-system -o json")
    (server,) = json.loads(dns)["endpoints"][0]["addresses"]
    assert "10.44.0.1" in new(f"busybox nslookup kubernetes.default.svc.cluster.local {server}")


@pytest.mark.release
def test_wrong_input_changes_nothing_and_a_deleted_node_leaves_nothing(lan: Lan) -> None:
    (first,) = lan.cluster(options="--network 10.44.0.0/16")
    state = "podling kubectl get nodes,secrets,clusterrolebindings -A -o name"
    first(f"{ADD} vm2 192.168.77.2 && {ADD} vm2 192.168.77.2")
    before = first(state)
    for wrong, error in {
        "node-vm1 192.168.77.3": "already has that name",
        "vm3 192.168.77.2": "already has that address",
        "vm3 192.168.77.1": "runs Podling",
        "vm3 10.44.0.9": "cannot be the address",
        "vm3 nowhere": "Invalid value",
        "'vm 3' 192.168.77.3": "metadata.name",
        "vm3 192.168.77.3 --server http://192.168.77.1": "https://HOST:PORT",
    }.items():
        assert error in first.refuses(f"{ADD} {wrong}")
    assert first(state) == before

    first("podling kubectl delete node vm2")

    until(first, f"{state} >state && ! grep -e vm2 -e bootstrap-token state")
