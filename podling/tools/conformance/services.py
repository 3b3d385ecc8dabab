"""Helpers that build Services and read their endpoints."""

from podling.tools.conformance.client import Client, Json

Found = set[tuple[str, int]]
"""A set of endpoints as (address, port) pairs."""


def services(namespace: str) -> str:
    return f"/api/v1/namespaces/{namespace}/services"


def service(
    name: str, selector: Json | None = None, target: int | str = 8080, **spec: object
) -> Json:
    """Return a Service on port 8000. Without a selector, the test must supply its endpoints."""
    ports = [{"name": "web", "port": 8000, "targetPort": target}]
    return {
        "metadata": {"name": name},
        "spec": {"ports": ports, **({"selector": selector} if selector else {}), **spec},
    }


def endpoints(kube: Client, namespace: str, name: str) -> Found:
    """Return the addresses and ports in a Service's Endpoints object, which must exist."""
    found = kube.get(f"/api/v1/namespaces/{namespace}/endpoints/{name}")
    return {
        (address["ip"], port["port"])
        for subset in found.get("subsets") or []
        for address in subset.get("addresses") or []
        for port in subset["ports"]
    }


def slices_of(kube: Client, namespace: str, name: str) -> list[Json]:
    path = f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices"
    found: list[Json] = kube.get(path, labelSelector=f"kubernetes.io/service-name={name}")["items"]
    return found


def in_slices(kube: Client, namespace: str, name: str) -> Found:
    """Return the addresses and ports in a Service's EndpointSlices. At least one slice must
    exist.
    """
    found = slices_of(kube, namespace, name)
    assert found, f"no EndpointSlice for {name}"
    return {
        (address, port["port"])
        for one in found
        for endpoint in one.get("endpoints") or []
        for address in endpoint["addresses"]
        for port in one.get("ports") or []
    }
