"""The shell script that prepares a machine for Kubernetes' own kubelet and kube-proxy. No I/O."""

import base64
import json
import shlex
from collections.abc import Mapping

from podling.cluster.identity import kubeconfigs
from podling.cluster.state.cluster_file import Cluster
from podling.node.network.peers.peer_network import Peer

FOLDER = "/etc/kubernetes"


def bootstrap_kubeconfig(server: str, authority: str, token: str) -> dict[str, object]:
    trusted = {"certificate-authority-data": base64.b64encode(authority.encode()).decode()}
    access = kubeconfigs.Access(trusted, {"token": token})
    return kubeconfigs.content({kubeconfigs.CLUSTER: server}, access)


def script(
    cluster: Cluster, node: Peer, authority: str, kubeconfig: object, routes: Mapping[str, str]
) -> str:
    """Return the script for `node`. `routes` has the gateway of each range of addresses."""
    own = f"--kubeconfig {FOLDER}/kubelet.conf --hostname-override {node.name}"
    files = {
        f"{FOLDER}/ca.crt": authority,
        f"{FOLDER}/bootstrap-kubelet.conf": json.dumps(kubeconfig, indent=2),
        f"{FOLDER}/kubelet.json": json.dumps(_kubelet(cluster), indent=2),
        "/etc/cni/net.d/10-podling.conflist": json.dumps(_cni(node), indent=2),
        f"{FOLDER}/start-kubelet": f"""#!/bin/sh -e
{_network(cluster, node, routes)}
exec kubelet {own} --node-ip {node.address} \\
  --bootstrap-kubeconfig {FOLDER}/bootstrap-kubelet.conf --config {FOLDER}/kubelet.json "$@"
""",
        f"{FOLDER}/start-kube-proxy": f"""#!/bin/sh -e
exec kube-proxy {own} --cluster-cidr {cluster.pod_network} "$@"
""",
    }
    lines = [
        f"# Run this as root on {node.address}. It contains a secret token.",
        "set -e",
        "umask 077",
        f"mkdir -p {FOLDER} /etc/cni/net.d",
        *(f"printf '%s\\n' >{path} {shlex.quote(text.strip())}" for path, text in files.items()),
        f"chmod u+x {FOLDER}/start-kubelet {FOLDER}/start-kube-proxy",
        f"echo 'now run {FOLDER}/start-kubelet and {FOLDER}/start-kube-proxy as services'",
    ]
    return "\n".join(lines)


def _kubelet(cluster: Cluster) -> dict[str, object]:
    """A configuration file, unlike flags, has anonymous access off and authorization on."""
    return {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "authentication": {"x509": {"clientCAFile": f"{FOLDER}/ca.crt"}},
        "clusterDNS": [cluster.dns_address],
        "clusterDomain": cluster.cluster_domain,
        "maxPods": cluster.max_pods,
        "rotateCertificates": True,
        "serverTLSBootstrap": True,
    }


def _cni(node: Peer) -> dict[str, object]:
    addresses = {"type": "host-local", "subnet": str(node.pods), "routes": [{"dst": "0.0.0.0/0"}]}
    plugins = [
        {"type": "ptp", "ipam": addresses},
        {"type": "portmap", "capabilities": {"portMappings": True}},
    ]
    return {"cniVersion": "0.4.0", "name": "podling", "plugins": plugins}


def _network(cluster: Cluster, node: Peer, routes: Mapping[str, str]) -> str:
    """Return the commands that connect the pods. They run at each start, so also after a boot."""
    egress = f"POSTROUTING -s {node.pods} ! -d {cluster.network} -j MASQUERADE"
    lines = [
        *(f"ip route replace {addresses} via {gateway}" for addresses, gateway in routes.items()),
        f"ip route replace unreachable {node.pods}",
        f"iptables -t nat -C {egress} 2>/dev/null ||\n  iptables -t nat -A {egress}",
    ]
    return "\n".join(lines)
