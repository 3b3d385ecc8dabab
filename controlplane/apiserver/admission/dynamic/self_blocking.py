"""Recognizes a webhook that blocks the pods which would serve it, and says the way out. Pure."""

from collections.abc import Iterator, Mapping

from podling.controlplane.apiserver.admission.attributes import Admission
from podling.controlplane.apiserver.admission.dynamic.matching import Criteria
from podling.controlplane.apiserver.users import CONTROLLER_MANAGER
from podling.kube.kinds import ENDPOINT_SLICE, LEASE, POD
from podling.kube.objects import meta
from podling.kube.objects.endpoint_slices import SERVICE_NAME_LABEL
from podling.kube.objects.meta import Object


def selects(service: Object, labels: Mapping[str, str]) -> bool:
    """Whether a pod with these labels would be a backend of the Service."""
    selector = (service.get("spec") or {}).get("selector")
    return bool(selector and selector.items() <= labels.items())


def brings_back(admission: Admission, service: Object) -> bool:
    """Whether a request is one without which the Service of a webhook gets no endpoint again.

    Those are the controller manager's writes of its Lease, and of that Service's EndpointSlices.
    """
    if admission.user.name != CONTROLLER_MANAGER:
        return False
    if admission.kind == LEASE:
        return (admission.namespace, admission.name) == ("kube-system", "kube-controller-manager")
    labels = meta.labels(admission.obj or admission.old or {})
    return (
        admission.kind == ENDPOINT_SLICE
        and admission.namespace == service["namespace"]
        and labels.get(SERVICE_NAME_LABEL) == service["name"]
    )


def guarding_services(configuration: Object) -> Iterator[tuple[Object, Object]]:
    """Yield each webhook that fails closed on new pods, with the reference to its Service."""
    for hook in configuration.get("webhooks") or ():
        service = hook["clientConfig"].get("service")
        fails_closed = hook.get("failurePolicy") != "Ignore"
        if service and fails_closed and Criteria(hook).select([POD], "", "CREATE"):
            yield hook, service


def matches_own_pods(hook: Object, namespace: Object, service: Object) -> bool:
    """Whether the selectors of a guarding webhook match the pods of its own Service."""
    selection = Criteria(hook).select([POD], "", "CREATE")
    labels = (service.get("spec") or {}).get("selector")
    return bool(
        selection
        and labels
        and (not selection.namespaces or selection.namespaces.matches(meta.labels(namespace)))
        and (not selection.objects or selection.objects.matches(labels))
    )


def advice(kind: str, configuration: str, hook: str, service: Object) -> str:
    """Return the explanation for a webhook of a configuration of this `kind`."""
    return (
        f'webhook "{hook}" blocks the pods of its own Service {meta.key(service)}. Exclude the '
        f"namespace {meta.namespace(service)} with a namespaceSelector, or set failurePolicy to "
        f"Ignore until they run: kubectl edit {kind.lower()} {configuration}"
    )
