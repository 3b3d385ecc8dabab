"""Finds the Ingresses that send plain HTTP to pods which expect HTTPS."""

from collections.abc import Iterator
from typing import Final

from podling.diagnosis import owner_summary
from podling.diagnosis.findings import Finding, Subject
from podling.diagnosis.network import remedies
from podling.diagnosis.network.scene import Backend, Scene, backends
from podling.diagnosis.wording import kubectl
from podling.kube import kinds
from podling.kube.objects import failing_requests, meta
from podling.kube.objects.meta import Object

PROTOCOL: Final = "nginx.ingress.kubernetes.io/backend-protocol"


def find(scene: Scene) -> Iterator[Finding]:
    for ingress in scene.facts.all(kinds.INGRESS):
        protocol = meta.annotations(ingress).get(PROTOCOL, "").upper()
        if protocol in ("HTTPS", "GRPCS"):
            continue
        subject, places = Subject.of("Ingress", ingress), list(backends(ingress))
        if not (secure := [each for each in places if _expects_https(scene, subject, each)]):
            continue
        names = sorted({each.name for each in secure})
        summary = (
            f"{subject} sends plain HTTP to the Service {remedies.listed(names)}, "
            "whose pods expect HTTPS."
        )
        setting = f"{PROTOCOL}={'GRPCS' if protocol == 'GRPC' else 'HTTPS'}"
        is_outage = len(secure) == len(places)
        if is_outage:
            words = "annotate", remedies.reference(subject), "--overwrite", setting
            remedy = f"Have it use TLS: {kubectl(subject.namespace, *words)}"
        else:  # The annotation would break its other backends.
            remedy = f"Move those paths to an Ingress of their own, with the annotation {setting}."
        services = scene.services(subject.namespace)
        affects = frozenset(w.subject for name in names for w in scene.behind(services[name]))
        yield Finding("ingress-protocol", subject, summary, remedy, (), is_outage, False, affects)


def _expects_https(scene: Scene, ingress: Subject, backend: Backend) -> bool:
    if not (service := scene.services(ingress.namespace).get(backend.name)):
        return False
    messages = {
        failing_requests.expects_https(number, f"the Ingress {ingress.name}")
        for port in filter(backend.is_for, service["spec"].get("ports") or ())
        for number in scene.targets(service, port)
    }
    events = (each for pod in scene.pods(service) for each in scene.facts.warnings(pod))
    return any(each.get("message") in messages and _is_recent(scene, each) for each in events)


def _is_recent(scene: Scene, event: Object) -> bool:
    ago = scene.facts.seconds_since(owner_summary.last_seen(event))
    return ago <= failing_requests.RECENT_SECONDS
