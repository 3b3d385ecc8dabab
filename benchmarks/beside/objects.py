"""The objects that the workloads write."""

from podling.kube.objects.meta import Object

DEFAULT = "/api/v1/namespaces/default"
CONFIG_MAPS, PODS = f"{DEFAULT}/configmaps", f"{DEFAULT}/pods"
WIDGETS = "/apis/example.com/v1/namespaces/default/widget0s"


def config_map(name: str) -> Object:
    data = {f"key-{number}": "v" * 64 for number in range(4)}
    metadata = {"name": name, "labels": {"app": "web"}}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}


def pod(name: str, **spec: object) -> Object:
    container = {
        "name": "web",
        "image": "web:1",
        "ports": [{"name": "http", "containerPort": 8080}],
        "env": [{"name": "MODE", "value": "test"}, {"name": "LEVEL", "value": "info"}],
        "resources": {"requests": {"cpu": "100m", "memory": "128Mi"}},
        "readinessProbe": {"httpGet": {"path": "/", "port": 8080}},
    }
    metadata = {"name": name, "labels": {"app": "web", "tier": "front"}}
    spec = {"containers": [container], **spec}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


def unscheduled_pod(name: str) -> Object:
    """Return a pod that no scheduler takes, and whose spec equals that of no other pod."""
    return pod(name, schedulerName="nobody", hostname=name)


def running(address: str) -> Object:
    """Return the patch by which a kubelet reports that a `pod` is ready."""
    since = "2026-01-01T00:00:00Z"
    container = {"name": "web", "image": "web:1", "imageID": "web@1", "restartCount": 0}
    container |= {"ready": True, "started": True, "state": {"running": {"startedAt": since}}}
    conditions = [
        {"type": name, "status": "True", "lastTransitionTime": since}
        for name in ("Initialized", "Ready", "ContainersReady")
    ]
    status = {"phase": "Running", "podIP": address, "podIPs": [{"ip": address}], "startTime": since}
    return {"status": status | {"conditions": conditions, "containerStatuses": [container]}}


def deployment(name: str, replicas: int) -> Object:
    template = {"metadata": {"labels": {"app": name}}, "spec": pod(name)["spec"]}
    spec = {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": template}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec}


def service(name: str) -> Object:
    """Return a Service for a `deployment`. It is headless, so that addresses do not run out."""
    spec = {"clusterIP": "None", "selector": {"app": name}, "ports": [{"port": 8080}]}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec}


def node(number: int) -> Object:
    """Return a Ready node that already has a pod network, since Podling has only 64 to assign."""
    name, network = f"n{number}", f"10.{64 + number // 256}.{number % 256}.0/24"
    room = {"cpu": "32", "memory": "256Gi", "pods": "110"}
    ready = [{"type": "Ready", "status": "True"}]
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name}},
        "spec": {"podCIDR": network, "podCIDRs": [network]},
        "status": {"capacity": room, "allocatable": room, "conditions": ready},
    }


def definition(number: int) -> Object:
    """Return a CRD of about 25 KB, with defaults, patterns, CEL rules and a status subresource."""
    spec = _object({f"part{each}": _part() for each in range(12)})
    condition = _object({name: _field("string") for name in ("type", "status", "reason")})
    conditions = _field("array", items=condition | {"required": ["type"]})
    conditions |= {"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["type"]}
    schema = _object({"spec": spec, "status": _object({"conditions": conditions})})
    version = {"name": "v1", "served": True, "storage": True, "subresources": {"status": {}}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"widget{number}s.example.com"},
        "spec": {
            "group": "example.com",
            "scope": "Namespaced",
            "names": {"plural": f"widget{number}s", "kind": f"Widget{number}"},
            "versions": [version | {"schema": {"openAPIV3Schema": schema}}],
        },
    }


def widget(name: str) -> Object:
    """Return an object of `definition(0)`."""
    spec = {"part0": {"name": "web", "most": 3}}
    kind = {"apiVersion": "example.com/v1", "kind": "Widget0"}
    return kind | {"metadata": {"name": name}, "spec": spec}


def _part() -> Object:
    fields = {f"option{each}": _field("string") for each in range(6)} | {
        "name": _field("string", pattern="^[a-z]([-a-z0-9]*[a-z0-9])?$", maxLength=63),
        "mode": _field("string", enum=["Fast", "Safe"], default="Safe"),
        "least": _field("integer", minimum=0, default=1),
        "most": _field("integer", minimum=0, default=1),
        "labels": _field("object", additionalProperties={"type": "string"}),
    }
    return _object(fields) | {"x-kubernetes-validations": [{"rule": "self.least <= self.most"}]}


def _object(properties: Object) -> Object:
    return _field("object", properties=properties)


def _field(type_: str, **rules: object) -> Object:
    return {"type": type_, "description": "This sentence explains the field. " * 3, **rules}
