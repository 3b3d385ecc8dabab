"""Finds the Services that send to a port on which their pods do not listen."""

import re
from collections.abc import Iterator, Sequence
from functools import cache
from typing import Final, NamedTuple

from podling.aiokit.text.similar_names import nearest
from podling.diagnosis.findings import Finding, Subject
from podling.diagnosis.network import remedies
from podling.diagnosis.network.remedies import listed
from podling.diagnosis.network.scene import (
    GRACE,
    Scene,
    declared_ports,
    is_headless,
    protocol,
    started_at,
    statuses,
)
from podling.diagnosis.wording import kubectl
from podling.kube.objects import meta, pod_state
from podling.kube.objects.meta import Object
from podling.kube.objects.observations import Listener
from podling.kube.objects.service_annotations import ALL_PORTS, PLACEHOLDER_PORT

SLOW_START: Final = 60.0
"""Seconds for a server that shows no sign of having been given another port."""
CLIENT_PORTS: Final = 32768
"""From here on, the kernel has probably chosen a port."""
_OPTIONAL: Final = re.compile(
    r"metric|prom|monitor|telemetry|exporter|stat(s|us)|health|admin|debug|prof|jmx|https|tls|ssl"
)


class Port(NamedTuple):
    """One port of a Service, and what its pods do with it."""

    position: int
    spec: Object
    target: int | str
    """A name only if no container has it."""
    works: bool


def find(scene: Scene) -> Iterator[Finding]:
    refused = cache(scene.seen.refused)
    for service in scene.selecting:
        pods = scene.pods(service)
        # During a rollout, the new pods may be the ones that the Service is meant for.
        if not pods or not all(pod_state.is_ready(p) and _uptime(scene, p) >= GRACE for p in pods):
            continue
        if is_headless(service) and not scene.entrances(service):  # Its clients choose the port.
            continue
        known = [scene.seen.listening(pod) for pod in pods]
        listeners = None if None in known else {one for each in known for one in each or ()}
        ports = list(_ports(scene, service, pods, listeners))
        serves = any(each.works and not _is_optional(service, each) for each in ports)
        for port in (each for each in ports if not each.works):
            is_called = any(each.is_for(port.spec) for _, each in scene.entrances(service))
            is_called = (
                is_called or (meta.key(service), protocol(port.spec), port.target) in refused()
            )
            if not is_called and (serves or is_headless(service) or _is_optional(service, port)):
                continue
            taken = {(protocol(each.spec), each.target) for each in ports if each.works}
            spare = sorted(each for each in listeners or () if each[:2] not in taken)
            if found := _explain(scene, service, port, pods, spare, is_called):
                subject = Subject.of("Service", service)
                cause, problem, remedy = found
                yield Finding(cause, subject, f"{subject} {problem}.", remedy, is_outage=not serves)
                break


def _uptime(scene: Scene, pod: Object) -> float:
    times = filter(None, map(started_at, statuses(pod)))
    return min(map(scene.facts.seconds_since, times), default=0.0)


def _ports(
    scene: Scene, service: Object, pods: Sequence[Object], listeners: set[Listener] | None
) -> Iterator[Port]:
    templates = [each.template for each in scene.behind(service)]
    for position, spec in enumerate(service["spec"].get("ports") or ()):
        if ALL_PORTS in meta.annotations(service) and PLACEHOLDER_PORT.items() <= spec.items():
            continue
        target, kind = spec.get("targetPort") or spec["port"], protocol(spec)
        numbers = [target]
        if isinstance(target, str):
            declared = (each for pod in (*pods, *templates) for each in declared_ports(pod))
            numbers = [
                p["containerPort"]
                for p in declared
                if (p.get("name"), protocol(p)) == (target, kind)
            ]
        works = any(
            listeners is None
            or any(each.is_reachable and each[:2] == (kind, n) for each in listeners)
            for n in set(numbers)
        )
        if kind != "SCTP":
            yield Port(position, spec, numbers[0] if numbers else target, works)


def _is_optional(service: Object, port: Port) -> bool:
    """Charts list such ports whether or not the program has been told to open them."""
    is_one_of_many = len(service["spec"]["ports"]) > 1
    name = port.spec.get("name", "") if is_one_of_many else ""
    is_for_monitoring = re.search(
        "metric|exporter", f"{meta.name(service)} {port.spec.get('name')}"
    )
    return bool(_OPTIONAL.search(name) or is_for_monitoring)


def _explain(
    scene: Scene,
    service: Object,
    port: Port,
    pods: Sequence[Object],
    spare: Sequence[Listener],
    is_called: bool,
) -> tuple[str, str, str] | None:
    """Return the cause, the problem and the remedy."""
    subject, kind, target = Subject.of("Service", service), protocol(port.spec), port.target
    field, declared = f"/spec/ports/{port.position}", declared_ports(pods[0])
    numbers = {each["containerPort"] for each in declared if protocol(each) == kind}
    reachable = [each for each in spare if each.protocol == kind and each.is_reachable]
    # A port on localhost is meant for the pod itself, even where other pods can reach it.
    others = [e.port for e in [one for one in reachable if not one.only_localhost] or reachable]
    others = sorted({each for each in others if each < CLIENT_PORTS or each in numbers})
    likely: Sequence[int | str] = [each for each in others if each in numbers] or others
    is_starting = min(_uptime(scene, pod) for pod in pods) < SLOW_START
    if isinstance(target, str):
        names = sorted({p["name"] for p in declared if p.get("name") and protocol(p) == kind})
        likely = [near] if (near := nearest(target, names)) else likely or sorted(numbers)
        problem = f'sends to the port named "{target}", but its pods have no port with that name'
    elif any(each[:2] == (kind, target) for each in spare):
        problem = f"sends to port {target}, but its pods listen there only on localhost"
        return "localhost", problem, f"Have the program listen on 0.0.0.0:{target}."
    elif other := next((e.protocol for e in spare if e.port == target and e.is_reachable), None):
        problem = f"sends {kind} to port {target}, but its pods listen there for {other}"
        command = remedies.patch(subject, {f"{field}/protocol": other})
        return "protocol", problem, f"Set its protocol to {other}: {command}"
    elif others and not (target in numbers and numbers >= set(others) and is_starting):
        problem = f"sends to port {target}, but its pods listen on {listed(others)}"
    elif is_called and not is_starting and not _is_placeholder(scene, pods[0]):
        logs = kubectl(subject.namespace, "logs", meta.name(pods[0]), "--all-containers")
        problem = f"sends to port {target}, but nothing listens there in its pods"
        return "target-port", problem, f"See why the program has not opened that port: {logs}"
    else:
        return None
    if len(likely) != 1:
        return "target-port", problem, f"Correct its targetPort: {remedies.edit(subject)}"
    command = remedies.patch(subject, {f"{field}/targetPort": likely[0]})
    return "target-port", problem, f"Set its targetPort to {likely[0]}: {command}"


def _is_placeholder(scene: Scene, pod: Object) -> bool:
    """Whether a pod is not meant to serve, or runs something in place of its image."""
    images = (each.get("image", "").rpartition("/")[2] for each in pod["spec"]["containers"])
    is_replaced = any(each.get("reason") == "ImageNotPulled" for each in scene.facts.warnings(pod))
    return is_replaced or all(re.match(r"pause($|[:@])", each) for each in images)
