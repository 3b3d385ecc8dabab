"""Builders of devices, slices, classes and claims."""

from typing import Any

from podling.kube.objects.meta import Object

DRIVER = "gpu.example.com"


def typed(kind: str, name: str, spec: Object, **metadata: str) -> Object:
    head = {"apiVersion": "resource.k8s.io/v1", "kind": kind}
    return {**head, "metadata": {"name": name, **metadata}, "spec": spec}


def cel(expression: str) -> list[Object]:
    return [{"cel": {"expression": expression}}]


GPUS = typed("DeviceClass", "gpus", {"selectors": cel(f'device.driver == "{DRIVER}"')})


def gpu(name: str, memory: str = "16Gi", numa: int = 0, **more: Any) -> Object:
    attributes = {"numa": {"int": numa}, "firmware": {"version": f"1.{numa}.0"}}
    capacity = {"memory": {"value": memory}}
    return {"name": name, "attributes": attributes, "capacity": capacity, **more}


def a_slice(
    *devices: Object, node: str = "n1", generation: int = 1, of: int = 1, **more: Any
) -> Object:
    pool = {"name": node or "network", "generation": generation, "resourceSliceCount": of}
    spec = {"driver": DRIVER, "pool": pool, "nodeName": node, "devices": list(devices), **more}
    return typed("ResourceSlice", node, spec)


def exactly(name: str = "gpu", **more: Any) -> Object:
    return {"name": name, "exactly": {"deviceClassName": "gpus", **more}}


def a_claim(*requests: Object, name: str = "claim", **more: Any) -> Object:
    spec = {"devices": {"requests": list(requests or [exactly()]), **more}}
    return typed("ResourceClaim", name, spec, namespace="default")
