"""Finds the Services of which a node's proxy has left out ports, or could not open them."""

from collections.abc import Iterator

from podling.diagnosis.findings import Finding, Subject
from podling.diagnosis.network.scene import SYSTEM, Scene
from podling.diagnosis.pods.case import listing
from podling.kube import kinds
from podling.kube.objects import meta

_API = "default/kubernetes"


def find(scene: Scene) -> Iterator[Finding]:
    services = scene.facts.all(kinds.SERVICE)
    if all(meta.namespace(each) == SYSTEM or meta.key(each) == _API for each in services):
        return
    unserved = scene.seen.unserved()
    for service in services:
        if reasons := unserved.get(meta.key(service)):
            subject = Subject.of("Service", service)
            summary = f"{subject} has ports that are not served on {listing(reasons)}."
            why, _, remedy = next(iter(reasons.values())).partition(". ")
            remedy = remedy or "Give the Service fewer or other ports, or free one that is in use."
            yield Finding("unserved-ports", subject, summary, remedy, (why,))
