"""Collects the warnings about existing pods when their namespace gets a stricter level."""

from collections.abc import Collection, Iterable, Iterator

from podling.controlplane.apiserver.admission.pod_security import standards
from podling.controlplane.apiserver.admission.pod_security.policy import Standard
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.kube.versions import NEWEST

PODS_MAX = 3000
"""The most pods that are checked, as upstream."""


class Survey:
    """Checks the `total` pods of a namespace against a standard, as far as time allows."""

    def __init__(
        self, standard: Standard, exempt_classes: Collection[str], total: int, latest: int = NEWEST
    ) -> None:
        self._latest = latest
        self._standard = standard
        self._exempt_classes = exempt_classes
        self._total = total
        self._checked = 0
        self._pods_by_reasons: dict[str, list[str]] = {}

    def steps(self, pods: Iterable[Object]) -> Iterator[None]:
        """Check pods, and yield after each so that the caller can pause or give up.

        The pods of one controller are alike, so all but its first one come last.
        """
        controllers: set[str] = set()
        replicas: list[Object] = []
        for pod in pods:
            owner = meta.controller_of(pod)
            if (pod.get("spec") or {}).get("runtimeClassName") in self._exempt_classes:
                self._total -= 1
            elif owner is None or owner["uid"] not in controllers:
                controllers.update([owner["uid"]] if owner else [])
                self._check(pod)
            elif len(replicas) < PODS_MAX:
                replicas.append(pod)
            if self._checked == PODS_MAX:
                return
            yield
        for pod in replicas[: PODS_MAX - self._checked]:
            self._check(pod)
            yield

    def _check(self, pod: Object) -> None:
        self._checked += 1
        if found := standards.violations(pod, self._standard, self._latest):
            reasons = ", ".join(each.reason for each in found)
            self._pods_by_reasons.setdefault(reasons, []).append(meta.name(pod))

    def warnings(self, namespace: str) -> list[str]:
        texts = []
        if self._checked < self._total:
            texts.append(
                "new PodSecurity enforce level only checked against the first "
                f"{self._checked} of {self._total} existing pods"
            )
        if self._pods_by_reasons:
            texts.append(
                f'existing pods in namespace "{namespace}" violate the new PodSecurity enforce '
                f'level "{self._standard}"'
            )
        groups = self._pods_by_reasons.items()
        return texts + sorted(f"{_summary(names)}: {reasons}" for reasons, names in groups)


def _summary(names: list[str]) -> str:
    if others := len(names) - 1:
        return f"{min(names)} (and {others} other {'pod' if others == 1 else 'pods'})"
    return names[0]
