"""Finds the labels by which Services select a pod. Pods that share them are spread by default."""

from typing import Final

from podling.controlplane.scheduler.pod_info import PodInfo
from podling.kube.control.informer import Informer
from podling.kube.objects import meta
from podling.kube.objects.meta import Object

INDEX: Final = "scheduler/selector"


def _by_selector(service: Object) -> list[str]:
    selector = service["spec"].get("selector") or {}
    return [f"{meta.namespace(service)}/{key}={value}" for key, value in selector.items()]


class ServiceLabels:
    """Looks up the Services of pods in an informer."""

    def __init__(self, services: Informer) -> None:
        self._services = services
        services.add_index(INDEX, _by_selector)

    def of(self, pod: PodInfo) -> dict[str, str]:
        """Return the selectors of all Services that select the pod, merged."""
        labels = [f"{pod.namespace}/{key}={value}" for key, value in pod.labels.items()]
        merged: dict[str, str] = {}
        for service in self._services.views(self._services.keys_by_any(INDEX, labels)):
            if service["spec"]["selector"].items() <= pod.labels.items():
                merged |= service["spec"]["selector"]
        return merged
