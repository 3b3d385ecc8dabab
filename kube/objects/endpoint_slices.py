"""How an EndpointSlice names its Service, its manager, and the time of its last change."""

from typing import Final

from podling.kube.objects import meta
from podling.kube.objects.meta import Object

SERVICE_NAME_LABEL: Final = "kubernetes.io/service-name"
MANAGED_BY_LABEL: Final = "endpointslice.kubernetes.io/managed-by"
CONTROLLER: Final = "endpointslice-controller.k8s.io"
"""The manager of the slices that follow from a Service's selector."""
TRIGGER_TIME: Final = "endpoints.kubernetes.io/last-change-trigger-time"
REPLACING: Final = "podling.io/replacing"
"""The annotation that says that a release or a move of a volume is replacing the Service's pods."""


def by_service(endpoint_slice: Object) -> list[str]:
    """Index EndpointSlices by the key of their Service, if they name one."""
    name = meta.labels(endpoint_slice).get(SERVICE_NAME_LABEL)
    return [meta.join_key(meta.namespace(endpoint_slice), name)] if name else []
