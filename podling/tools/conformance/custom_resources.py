"""CRDs that a test defines for itself. They are served before it continues and removed afterwards.

with defined(kube, version("v1"), version("v2", schema)) as things:
    kube.create(things.path(), things.new("a", color="red"))
"""

import contextlib
import uuid
from collections.abc import Iterator

from podling.tools.conformance.client import Client, Json, eventually

CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"

ANYTHING: Json = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}


def version(name: str = "v1", schema: Json = ANYTHING, **fields: object) -> Json:
    return {
        "name": name,
        "served": True,
        "storage": False,
        "schema": {"openAPIV3Schema": schema},
        **fields,
    }


def definition(*versions: Json, **spec: object) -> Json:
    """Return a CRD with a unique name and, by default, a unique group. Its first version is
    stored.
    """
    word = f"thing{uuid.uuid4().hex[:8]}"
    spec = {
        "group": f"{word}.example.com",
        "scope": "Cluster",
        "names": {"plural": f"{word}s", "singular": word, "kind": word.capitalize()},
        "versions": [
            one | {"storage": index == 0} for index, one in enumerate(versions or [version()])
        ],
        **spec,
    }
    return {"metadata": {"name": f"{word}s.{spec['group']}"}, "spec": spec}


class Defined:
    """A kind added by a CRD, with helpers for its API paths and object bodies."""

    def __init__(self, crd: Json) -> None:
        self.crd = f"{CRDS}/{crd['metadata']['name']}"
        self.group: str = crd["spec"]["group"]
        self.kind: str = crd["spec"]["names"]["kind"]
        self.plural: str = crd["spec"]["names"]["plural"]
        self.versions: list[str] = [one["name"] for one in crd["spec"]["versions"] if one["served"]]

    def path(self, version: str = "", namespace: str = "") -> str:
        within = f"namespaces/{namespace}/" if namespace else ""
        return f"/apis/{self.group}/{version or self.versions[0]}/{within}{self.plural}"

    def new(self, name: str, version: str = "", **fields: object) -> Json:
        """Return the body of a new object of this kind."""
        api = f"{self.group}/{version or self.versions[0]}"
        return {"apiVersion": api, "kind": self.kind, "metadata": {"name": name}, **fields}

    def is_served(self, kube: Client, version: str) -> bool:
        """Return whether this version is in discovery. Raises StatusError until it can be
        watched.
        """
        listed = kube.get(f"/apis/{self.group}/{version}")["resources"]
        with kube.watch(self.path(version)):
            return any(one["name"] == self.plural for one in listed)


@contextlib.contextmanager
def defined(kube: Client, *versions: Json, **spec: object) -> Iterator[Defined]:
    """Create a CRD, wait until all its versions are served, and delete it after the `with`
    block.
    """
    things = Defined(kube.create(CRDS, definition(*versions, **spec)))
    try:
        for one in things.versions:
            eventually(lambda one=one: things.is_served(kube, one), f"{things.plural} {one} served")
        yield things
    finally:
        if kube.exists(things.crd):
            kube.delete(things.crd)
