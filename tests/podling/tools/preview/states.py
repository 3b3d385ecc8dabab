"""Small states of a cluster."""

from podling.kube import kinds
from podling.tools.preview.report import Report
from podling.tools.preview.state import key_of
from tests import manifests

LEAVING = {"deletionTimestamp": "2026-01-01T00:00:00Z"}


def one(kind, spec, **metadata):
    metadata = {"namespace": "default", "name": "web", "uid": kind.kind, **metadata}
    return {key_of(kind, "default", "web"): {"metadata": metadata, "spec": spec}}


def item(kind, name, metadata=None, **content):
    """Return a state with one object, whose UID is made of its kind and name."""
    namespace = "default" if kind.namespaced else ""
    own = {"namespace": namespace, "name": name, "uid": f"{kind.kind}/{name}"}
    return {key_of(kind, namespace, name): {"metadata": own | (metadata or {}), **content}}


def controlled_by(kind, name="web"):
    owner = {"apiVersion": kind.api_version, "kind": kind.kind, "name": name, "controller": True}
    return {"ownerReferences": [owner]}


def with_pod(name, **fields):
    """Return a state with one pod."""
    made = manifests.pod(name, container_name="app", image="v1", **fields)
    return item(kinds.POD, name, made["metadata"], spec=made["spec"], status=made.get("status", {}))


def template(image="v1", **metadata):
    return {"metadata": metadata, "spec": {"containers": [{"name": "app", "image": image}]}}


def compared(before, after):
    report = Report()
    report.fill(before, after)
    return report
