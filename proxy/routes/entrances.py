"""The Services that give the Ingress proxy and each Gateway an address. Pure.

An entrance is a LoadBalancer Service without endpoints. It gets a cluster IP, a DNS name and a load
balancer address like any other, but the HTTP proxy listens on them instead of the service proxy.
"""

from collections.abc import Iterable, Mapping

from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.proxy.services.routing_table import PROXY_NAME_LABEL

PROXY_NAME = "podling-http"


def service(namespace: str, name: str, ports: Iterable[int], labels: Mapping[str, str]) -> Object:
    """Return an entrance with these TCP ports."""
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {
            "namespace": namespace,
            "name": name,
            "labels": {**labels, PROXY_NAME_LABEL: PROXY_NAME},
        },
        "spec": {
            "type": "LoadBalancer",
            "allocateLoadBalancerNodePorts": False,
            "ports": [
                {"name": f"port-{port}", "port": port, "targetPort": port, "protocol": "TCP"}
                for port in sorted(set(ports))
            ],
        },
    }


def is_entrance(labels: Mapping[str, str] | None) -> bool:
    """Whether a Service with these labels is an entrance."""
    return labels is not None and labels.get(PROXY_NAME_LABEL) == PROXY_NAME


def outside_addresses(entrance: Object) -> list[str]:
    """Return the load balancer addresses, which belong in the status of what it serves."""
    points = ((entrance.get("status") or {}).get("loadBalancer") or {}).get("ingress") or ()
    return [point["ip"] for point in points if point.get("ip")]


def addresses(entrance: Object) -> list[str]:
    """Return every address on which the HTTP proxy listens for a Service; none for another kind."""
    if not is_entrance(meta.labels(entrance)):
        return []
    inside = [one for one in entrance["spec"].get("clusterIPs") or () if one != "None"]
    return [*inside, *outside_addresses(entrance)]
