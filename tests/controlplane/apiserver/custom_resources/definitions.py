"""CustomResourceDefinitions to try things with."""

from typing import Any

from podling.kube.objects import conditions
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import Api, Watching

CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
CRONTABS = "/apis/stable.example.com/v1/namespaces/default/crontabs"
SPEC = {
    "type": "object",
    "properties": {
        "schedule": {"type": "string", "default": "* * * * *"},
        "replicas": {"type": "integer", "minimum": 0},
    },
    "x-kubernetes-validations": [
        {"rule": "!has(self.replicas) || self.replicas < 10", "message": "at most nine"}
    ],
}


def version(name: str = "v1", *, storage: bool = True, **fields: Any) -> Object:
    schema = {
        "type": "object",
        "properties": {
            "spec": SPEC,
            "status": {"type": "object", "properties": {"replicas": {"type": "integer"}}},
        },
    }
    paths = {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"}
    return {
        "name": name,
        "served": True,
        "storage": storage,
        "schema": {"openAPIV3Schema": schema},
        "subresources": {"status": {}, "scale": paths},
        **fields,
    }


def definition(*versions: Object, plural: str = "crontabs", **names: Any) -> Object:
    given = {"plural": plural, "kind": plural[:-1].title(), "shortNames": [plural[:2]], **names}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.stable.example.com"},
        "spec": {
            "group": "stable.example.com",
            "scope": "Namespaced",
            "names": given,
            "versions": list(versions) or [version()],
        },
    }


def crontab(name: str = "a", api_version: str = "v1", **spec: Any) -> Object:
    return {
        "apiVersion": f"stable.example.com/{api_version}",
        "kind": "Crontab",
        "metadata": {"name": name},
        "spec": spec,
    }


async def define(api: Api, crd: Object | None = None) -> Object:
    """Create a definition, and wait until it is established."""
    created = await api.create(CRDS, crd or definition())
    name = created["metadata"]["name"]
    return await until(api, name, "Established")


async def until(api: Api, name: str, condition: str) -> Object:
    """Wait until a definition has a condition, whatever its status, and is not being installed."""
    watch: Watching = await api.watch(f"{CRDS}?fieldSelector=metadata.name={name}")
    count = 0
    while True:
        count += 1
        _, crd = (await watch.events(count))[-1]
        found = conditions.of(crd, condition)
        if found is not None and found["reason"] != "Installing":
            return crd
