"""The Service `kube-system/kube-dns`, as kubeadm creates it, because charts and proxies use it.

While it selects no pod, each node's service proxy routes it to the node's own DNS server.
"""

from podling.controlplane.apiserver.bootstrap.system_objects import FirstObject
from podling.kube.kinds import SERVICE

NAME = "kube-dns"
PORTS = (("dns", 53, "UDP"), ("dns-tcp", 53, "TCP"), ("metrics", 9153, "TCP"))


def service(address: str) -> list[FirstObject]:
    """Return the `kube-dns` Service, or nothing if `address` is empty.

    Readiness does not wait for it, because its address may be taken.
    """
    labels = {"kubernetes.io/cluster-service": "true", "kubernetes.io/name": "CoreDNS"}
    ports = [{"name": name, "port": port, "protocol": protocol} for name, port, protocol in PORTS]
    obj = {
        "metadata": {
            "name": NAME,
            "namespace": "kube-system",
            "labels": {"k8s-app": NAME, **labels},
        },
        "spec": {"clusterIP": address, "selector": {"k8s-app": NAME}, "ports": ports},
    }
    return [FirstObject(SERVICE, obj, awaited=False, allocates=True)] if address else []
