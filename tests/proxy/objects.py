"""Services and EndpointSlices for tests; every option has a default."""

from collections.abc import Iterable, Sequence
from typing import Any

from podling.kube.objects.meta import Object
from podling.proxy.dns import records
from podling.proxy.dns.records import Zone


def service(name: str = "web", cluster_ip: str = "127.23.0.9", **spec: Any) -> Object:
    return {
        "metadata": {"namespace": "default", "name": name},
        "spec": {
            "clusterIP": cluster_ip,
            "clusterIPs": [cluster_ip],
            "ports": [{"name": "http", "port": 80, "protocol": "TCP"}],
            **spec,
        },
    }


def endpoint(address: str, *, hostname: str = "", **conditions: bool) -> Object:
    made: Object = {"addresses": [address], "conditions": conditions or {"ready": True}}
    return made | ({"hostname": hostname} if hostname else {})


def endpoint_slice(
    endpoints: Sequence[Object],
    name: str = "web",
    port: int = 8080,
    port_name: str = "http",
    protocol: str = "TCP",
) -> Object:
    return {
        "metadata": {
            "namespace": "default",
            "name": f"{name}-abcde",
            "labels": {"kubernetes.io/service-name": name},
        },
        "addressType": "IPv4",
        "endpoints": list(endpoints),
        "ports": [{"name": port_name, "port": port, "protocol": protocol}],
    }


def zone(services: Iterable[Object], slices: Iterable[Object]) -> Zone:
    """What DNS makes of them."""
    return records.build(map(records.read_service, services), map(records.read_slice, slices))
