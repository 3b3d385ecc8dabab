"""The Services of a cluster, with their pods and the Ingresses that lead to them."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from typing import Final, NamedTuple

from podling.diagnosis.facts import Facts
from podling.diagnosis.network.seen import Seen
from podling.diagnosis.workloads import Workload
from podling.kube import kinds
from podling.kube.objects import conditions, meta, pod_state
from podling.kube.objects.meta import Object

GRACE: Final = 15.0
"""Seconds in which the rest of a manifest may still be applied, or a server may still start."""
SYSTEM: Final = "kube-system"
"""Its Services often stand for parts of the cluster that are no pods."""


class Backend(NamedTuple):
    """A place where an Ingress names a Service."""

    pointer: str
    """The JSON pointer to the field `service`."""
    name: str
    port: int | str

    def is_for(self, port: Object) -> bool:
        return self.port in (port["port"], port.get("name")) and protocol(port) == "TCP"


class Scene:
    """The indexes that the rules share."""

    def __init__(self, facts: Facts, workloads: Sequence[Workload]) -> None:
        self.facts = facts
        self.workloads = workloads
        self.seen = Seen(facts)

    def services(self, namespace: str) -> Mapping[str, Object]:
        return self.facts.in_namespace(kinds.SERVICE, namespace)

    @cached_property
    def selecting(self) -> Sequence[Object]:
        """The users' Services that should have found their pods by now."""
        return [
            each
            for each in self.facts.all(kinds.SERVICE)
            if selector(each) and meta.namespace(each) != SYSTEM and self.is_settled(each)
        ]

    def is_settled(self, obj: Object) -> bool:
        return self.facts.age(obj) >= GRACE and not meta.is_deleting(obj)

    def behind(self, service: Object, namespace: str = "") -> list[Workload]:
        """Return the workloads with a pod or template that a Service selects, or would there."""
        wanted, namespace = selector(service).items(), namespace or meta.namespace(service)
        rarest = min(
            (self._labeled.get((namespace, *each), ()) for each in wanted), key=len, default=()
        )
        return list({w.subject: w for w, labels in rarest if wanted <= labels.items()}.values())

    def pods(self, service: Object) -> list[Object]:
        wanted = selector(service).items()
        pods = (pod for each in self.behind(service) for pod in each.pods)
        return [p for p in pods if pod_state.is_active(p) and wanted <= meta.labels(p).items()]

    def targets(self, service: Object, port: Object) -> set[int]:
        """Return the numbers that the `targetPort` of a Service's port has in its pods."""
        target = port.get("targetPort") or port["port"]
        if isinstance(target, int):
            return {target}
        declared = (each for pod in self.pods(service) for each in declared_ports(pod))
        return {each["containerPort"] for each in declared if each.get("name") == target}

    def entrances(self, service: Object) -> Sequence[tuple[Object, Backend]]:
        """Return the Ingresses that lead to a Service."""
        return self._entrances.get(meta.key(service), ())

    def failing_pods(self, workload: Workload) -> list[Object]:
        """Return the pods that crash or stay unready, though a container of theirs has run."""
        has_succeeded = any(pod_state.phase(pod) == "Succeeded" for pod in workload.pods[:1])
        return (
            []
            if has_succeeded
            else [pod for pod in workload.pods if self._is_failing(pod, workload)]
        )

    def _is_failing(self, pod: Object, workload: Workload) -> bool:
        if meta.is_deleting(pod) or pod_state.is_ready(pod) or pod_state.has_completed(pod):
            return False
        if pod_state.is_finished(pod):
            return pod_state.phase(pod) == "Failed" and pod is workload.pods[0]
        if any(each.get("restartCount") for each in statuses(pod)):
            return True
        since = (conditions.of(pod, "Ready") or {}).get("lastTransitionTime")
        is_running = any("running" in (each.get("state") or ()) for each in statuses(pod))
        return is_running and self.facts.seconds_since(since) >= GRACE

    @cached_property
    def _labeled(
        self,
    ) -> Mapping[tuple[str, str, str], Sequence[tuple[Workload, Mapping[str, str]]]]:
        found = defaultdict(list)
        for workload in self.workloads:
            owned = (workload.template or {}, *workload.pods)
            for items in {frozenset(meta.labels(each).items()) for each in owned}:
                for key, value in items:
                    found[workload.subject.namespace, key, value].append((workload, dict(items)))
        return found

    @cached_property
    def _entrances(self) -> Mapping[str, Sequence[tuple[Object, Backend]]]:
        found = defaultdict(list)
        for ingress in self.facts.all(kinds.INGRESS):
            for each in backends(ingress):
                found[meta.join_key(meta.namespace(ingress), each.name)].append((ingress, each))
        return found


def selector(service: Object) -> Mapping[str, str]:
    spec = service["spec"]
    return {} if spec.get("type") == "ExternalName" else spec.get("selector") or {}


def is_headless(service: Object) -> bool:
    return bool(service["spec"].get("clusterIP") == "None")


def protocol(port: Object) -> str:
    return str(port.get("protocol") or "TCP")


def backends(ingress: Object) -> Iterator[Backend]:
    spec = ingress.get("spec") or {}
    found = {"/spec/defaultBackend": spec.get("defaultBackend") or {}}
    for i, rule in enumerate(spec.get("rules") or ()):
        for j, path in enumerate((rule.get("http") or {}).get("paths") or ()):
            found[f"/spec/rules/{i}/http/paths/{j}/backend"] = path["backend"]
    for pointer, backend in found.items():
        if service := backend.get("service"):
            port = service.get("port") or {}
            yield Backend(
                f"{pointer}/service", service["name"], port.get("name") or port.get("number", 0)
            )


def containers(pod: Object | None) -> list[Object]:
    """Return all containers of a pod or template."""
    spec = (pod or {}).get("spec") or {}
    return [*(spec.get("containers") or ()), *(spec.get("initContainers") or ())]


def declared_ports(pod: Object | None) -> list[Object]:
    return [port for each in containers(pod) for port in each.get("ports") or ()]


def statuses(pod: Object) -> list[Object]:
    status = pod.get("status") or {}
    return [*(status.get("containerStatuses") or ()), *(status.get("initContainerStatuses") or ())]


def started_at(status: Object, state: str = "running", field: str = "state") -> str | None:
    time: str | None = ((status.get(field) or {}).get(state) or {}).get("startedAt")
    return time


def own_labels(workload: Workload) -> Mapping[str, str]:
    """Return labels that all pods of a workload have, now and after a rollout."""
    chosen = ((workload.obj or {}).get("spec") or {}).get("selector") or {}
    return chosen.get("matchLabels") or meta.labels(workload.template or {})
