"""Finds the workloads that are told to call a port at which their Service does not answer.

The kernel refuses such a call, unseen by the proxy, so the evidence is the workload's settings.
"""

import re
from collections.abc import Iterator
from typing import Final

from podling.diagnosis.findings import Finding
from podling.diagnosis.network import remedies, settings
from podling.diagnosis.network.scene import Scene, containers, is_headless, selector
from podling.diagnosis.network.settings import Mention
from podling.diagnosis.workloads import Workload
from podling.kube.objects import annotation_values, meta, pod_state
from podling.kube.objects.meta import Object

HTTP: Final = 80


def find(scene: Scene) -> Iterator[Finding]:
    for workload in scene.workloads:
        failing = scene.failing_pods(workload)
        for pod in (failing or [each for each in workload.pods if pod_state.is_ready(each)])[:1]:
            if not (settings.is_current(workload, pod) and (failing or scene.is_settled(pod))):
                continue
            # The ConfigMaps of all healthy workloads would be too many to ask for.
            source = pod if failing else _without_config_maps(pod)
            mentions = *settings.mentions(scene.facts, source), *_in_commands(workload, pod)
            found = (_examine(scene, workload, source, each) for each in mentions)
            if finding := next(filter(None, found), None):
                yield finding


def _without_config_maps(pod: Object) -> Object:
    plain = [
        {"name": each["name"], "env": [one for one in each.get("env") or () if "value" in one]}
        for each in containers(pod)
    ]
    return pod | {"spec": {"containers": plain}}


def _in_commands(workload: Workload, pod: Object) -> list[Mention]:
    wanted = set(settings.in_commands(workload.template or pod))
    return [each for each in settings.in_commands(pod) if each in wanted]


def _examine(scene: Scene, workload: Workload, pod: Object, mention: Mention) -> Finding | None:
    subject = workload.subject
    service = settings.service_at(scene, mention.host, subject.namespace)
    if not service or not selector(service) or annotation_values.has_all_ports(service):
        return None
    # A workload that names itself does so for others, who may come through an Ingress.
    if any(each is workload for each in scene.behind(service)):
        return None
    mention = (
        _port_beside(scene, pod, mention) if mention.variable and not mention.port else mention
    )
    is_implied = not mention.port and f"http://{mention.host}" in mention.value
    port = HTTP if is_implied and is_headless(service) else mention.port
    if is_headless(service):
        problem, likely = _of_headless(scene, service, port)
    else:
        # A ready pod may never use the setting, and a command has many other words and numbers.
        is_address = mention.variable or f"//{mention.host}:{port}" in mention.value
        is_sure = bool(is_address) and not pod_state.is_ready(pod)
        problem, likely = _of_proxied(scene, service, port, is_sure=is_sure)
    if not port or not likely:
        return None
    summary = f"{subject} is set to call port {port} of the Service {meta.key(service)}, {problem}."
    remedy = f"Give {mention.place} one of those ports."
    if len(likely) == 1:
        prefix = f"{mention.host}:" if f"{mention.host}:{port}" in mention.value.lower() else ""
        old, new = f"{prefix}{port}", f"{prefix}{likely[0]}"
        if is_implied:
            old, new = mention.host, f"{mention.host}:{likely[0]}"
        remedy = settings.correction(workload, mention, old, new)
    return Finding("service-port", subject, summary, remedy, affects=frozenset({subject}))


def _of_proxied(
    scene: Scene, service: Object, port: int, *, is_sure: bool
) -> tuple[str, list[int]]:
    """Return what is wrong, and the ports that may be meant. Without any, nothing is wrong."""
    ports = service["spec"].get("ports") or ()
    numbers = [each["port"] for each in ports]
    if not numbers or port in numbers:
        return "", []
    confused = [each["port"] for each in ports if port in scene.targets(service, each)]
    return f"which has only {remedies.listed(numbers)}", confused or numbers * is_sure


def _of_headless(scene: Scene, service: Object, port: int) -> tuple[str, list[int]]:
    """Like `_of_proxied`. The name leads straight to the pods, so no port is translated."""
    called = (each for each in service["spec"].get("ports") or () if each["port"] == port)
    targets = {one for each in called for one in scene.targets(service, each)} - {port}
    pods = filter(pod_state.is_ready, scene.pods(service)) if targets else ()
    known = [scene.seen.listening(pod) for pod in pods]
    opened = {one.port for each in known for one in each or ()}
    if None in known or port in opened or not (likely := sorted(targets & opened)):
        return "", []
    return f"which is headless, and whose pods listen on {remedies.listed(likely)}", likely


def _port_beside(scene: Scene, pod: Object, host: Mention) -> Mention:
    """Return the variable DB_PORT that belongs to DB_HOST, if there is one."""
    container = next(each for each in containers(pod) if each["name"] == host.container)
    name = re.sub("HOST(NAME)?$", "PORT", host.variable)
    value = settings.variables(scene.facts, meta.namespace(pod), container).get(name, "")
    is_port = re.fullmatch("[0-9]{1,5}", value)
    return host._replace(variable=name, value=value, port=int(value)) if is_port else host
