"""Finds the Services whose selector matches no pod.

Charts, operators and canaries make Services ahead of their pods. So there must be a sign of a
mistake: a workload that was evidently meant, or an Ingress that leads to the Service.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

import orjson

from podling.diagnosis.facts import Question
from podling.diagnosis.findings import Finding, Subject
from podling.diagnosis.network import remedies, similar
from podling.diagnosis.network.remedies import label_text
from podling.diagnosis.network.scene import Scene, declared_ports, own_labels, selector
from podling.diagnosis.wording import kubectl
from podling.diagnosis.workloads import Workload
from podling.kube import kinds
from podling.kube.deployments import release_labels
from podling.kube.objects import meta, pod_state, project_labels
from podling.kube.objects.meta import Object

_DEPLOY_SILENT_SECONDS: Final = 60.0
"""A deploy that was killed leaves its Lease behind, but no longer renews it."""
_OF_ONE_POD: Final = frozenset(
    ("statefulset.kubernetes.io/pod-name", "apps.kubernetes.io/pod-index")
)


def find(scene: Scene) -> Iterator[Finding]:
    empty = [s for s in scene.selecting if not meta.owner_references(s) and not scene.behind(s)]
    empty = [
        each for each in empty if not (_awaits_label(scene, each) or _awaits_deploy(scene, each))
    ]
    if not empty:
        return
    served = {w.subject for each in scene.facts.all(kinds.SERVICE) for w in scene.behind(each)}
    servers: dict[str, list[Workload]] = defaultdict(list)
    for each in scene.workloads:
        is_server = each.subject.kind not in ("Job", "CronJob") and own_labels(each)
        if is_server and any(map(pod_state.is_active, each.pods)):
            servers[each.subject.namespace].append(each)
    for service in empty:
        subject = Subject.of("Service", service)
        summary = f"{subject} selects {label_text(selector(service))}, which matches no pod."
        is_used = bool(scene.entrances(service))
        elsewhere = (w for space in servers for w in scene.behind(service, space))
        if meant := _meant(service, servers.get(subject.namespace, ()), served, is_used):
            labels = own_labels(meant)
            summary += (
                f" The pods of {remedies.reference(meant.subject)} have {label_text(labels)}."
            )
            command = remedies.patch(subject, {"/spec/selector": labels})
            remedy = f"Change the selector to match them: {command}"
        elif other := next((w for w in elsewhere if w.subject not in served), None):
            summary += f" The pods of {other.subject} have those labels, in another namespace."
            remedy = (
                "A Service selects only in its own namespace, so create it in "
                f"{other.subject.namespace}, or the pods in {subject.namespace}."
            )
        elif is_used:
            show = kubectl(subject.namespace, "get", "pods", "--show-labels")
            remedy = f"Create its pods, or select the labels of existing ones: {show}"
        else:
            continue
        yield Finding("selector", subject, summary, remedy, is_outage=True)


def _awaits_deploy(scene: Scene, service: Object) -> bool:
    """A deploy makes all Services first, and each Deployment only when what it needs is ready."""
    if meta.labels(service).get(project_labels.MANAGED_BY) != project_labels.MANAGER:
        return False
    namespace = meta.namespace(service)
    question = Question(
        kinds.LEASE.path(namespace, release_labels.LEASE), f"the deploy of {namespace}"
    )
    if (body := scene.facts.ask(question)) is None:
        return question not in scene.facts.answers
    lease = orjson.loads(body).get("spec") or {}
    return scene.facts.seconds_since(lease.get("renewTime")) < _DEPLOY_SILENT_SECONDS


def _awaits_label(scene: Scene, service: Object) -> bool:
    """Whether it selects by a label that pods get later, such as that of an elected leader."""
    wanted, namespace = selector(service), meta.namespace(service)
    if not _OF_ONE_POD.isdisjoint(wanted):
        return True
    return any(
        each.is_down and key not in meta.labels(each.template or {})
        for key in wanted
        for each in scene.behind(
            {"spec": {"selector": {k: v for k, v in wanted.items() if k != key}}}, namespace
        )
    )


def _meant(
    service: Object, workloads: Sequence[Workload], served: set[Subject], is_used: bool
) -> Workload | None:
    """Return the one workload that fits a Service better than all others."""
    ranked: dict[tuple[int, ...], list[Workload]] = defaultdict(list)
    wanted, name = selector(service), meta.name(service)
    targets = {port.get("targetPort") for port in service["spec"].get("ports") or ()}
    for each in workloads:
        labels = meta.labels(each.template or {})
        equal = len(wanted.items() & labels.items())
        slips = sum(_is_slip(*pair, labels) for pair in wanted.items() - labels.items())
        is_free = each.subject not in served
        is_mistyped = equal + slips == len(wanted)
        if not (is_mistyped or is_free or is_used):
            continue
        names = [
            (name, each.subject.name),
            *((v, labels[k]) for k, v in wanted.items() if k in labels and labels[k] != v),
        ]
        is_related = any(similar.relative(one, [other]) for one, other in names)
        ports = {
            p.get(key) for p in declared_ports(each.template) for key in ("name", "containerPort")
        }
        has_port = bool(targets & ports - {None})
        # The parts of one chart share most labels, and differ in their ports.
        fits = has_port or not ports or name == each.subject.name
        is_likely = (is_related or (equal and is_free)) and fits
        if is_mistyped or is_likely or (is_free and has_port and is_used):
            ranked[is_mistyped, is_free, equal + slips, is_related, has_port].append(each)
    best = ranked[max(ranked)] if ranked else []
    return best[0] if len(best) == 1 else None


def _is_slip(key: str, value: str, labels: Mapping[str, str]) -> bool:
    if key in labels:
        return similar.slip(value, [labels[key]]) is not None
    return any(v == value and similar.slip(key, [k]) for k, v in labels.items())
