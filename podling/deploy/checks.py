"""Adds and removes the startup checks that a Deployment's new pods must pass. Pure.

The checks are `minReadySeconds`, a TCP readiness probe, and one `GET /` that a new pod must answer.
They matter only while a pod starts, so a deploy replaces no pod if nothing but the checks has
changed.
"""

import copy
from typing import Final

from podling.kube import pod_templates
from podling.kube.deployments import revisions
from podling.kube.objects import meta
from podling.kube.objects.compose_annotations import CODE_AT, CODE_READ_ONLY, ULIMITS, USER
from podling.kube.objects.first_request import ANNOTATION, FirstRequest
from podling.kube.objects.meta import Object
from podling.kube.objects.project_users import LIMITED

LASTING_SECONDS: Final = 4
"""How long a new pod must be ready before an old one stops."""
MAIN_PORT: Final = "main"
"""The name that is given to a container's main port.

A Service targets the port by this name, so it reaches both old and new pods while a release changes
the port's number.
"""
IDLE_SECONDS: Final = 3
WEB_PORTS: Final = frozenset({80, 3000, 4000, 5000, 8000, 8080, 8888})
"""The port numbers that are assumed to speak HTTP.

If such a port accepts a `GET /` but does not answer, the program counts as still loading. On any
other port, silence may just mean that the program speaks another protocol.
"""
NOT_HTTP: Final = frozenset(
    {22, 25, 53, 443, 1025, 1433, 1521, 1883, 2181, 3306, 4222, 5432, 5672, 6379, 8443}
    | {9042, 9092, 11211, 25565, 26257, 27017, 50051}
)
_OF_THE_PROGRAM: Final = CODE_AT, CODE_READ_ONLY, USER, ULIMITS
"""The annotations of a pod template that affect the program, so that changing one replaces the
pods.
"""


def added(deployment: Object, port: int, host: str) -> Object:
    """Return a copy of the Deployment with the checks that its new pods must pass to become
    available.

    `port` is the container's main port. `host` is the Host header of the `GET /` that a new pod
    must answer.
    """
    result = copy.deepcopy(deployment)
    result["spec"]["minReadySeconds"] = LASTING_SECONDS
    for each in _container(result).get("ports", ()):
        if (each["containerPort"], each["protocol"]) == (port, "TCP"):
            each["name"] = MAIN_PORT
    if probed_port(result) in (0, *NOT_HTTP):
        return result
    return _asking(result, FirstRequest(host, patience=0 if port in WEB_PORTS else IDLE_SECONDS))


def asks(deployment: Object) -> bool:
    """Return whether the Deployment's new pods must answer one `GET /` before they
    count as ready.
    """
    return ANNOTATION in meta.annotations(deployment["spec"]["template"])


def after_answer(deployment: Object, status: int) -> Object:
    """Return the Deployment with its startup check adapted to `status`, the old pods' HTTP status
    for `GET /`.

    Since the old pods speak HTTP, the new ones must do so too. If the old status was a 5xx, the new
    pods may return the same.
    """
    request = FirstRequest.of(deployment["spec"]["template"]) or FirstRequest()
    statuses = tuple(each for each in sorted({*request.statuses, status}) if each >= 500)
    return _asking(deployment, FirstRequest(request.host, statuses, is_http=True))


def probed_port(deployment: Object) -> int:
    """Return the port of the TCP readiness probe that a service without a
    healthcheck gets, or 0.
    """
    port = _container(deployment).get("readinessProbe", {}).get("tcpSocket", {}).get("port")
    return port if isinstance(port, int) else 0


def named_port(deployment: Object) -> int:
    ports = _container(deployment).get("ports", ())
    return next((each["containerPort"] for each in ports if each.get("name") == MAIN_PORT), 0)


def have_same_pods(running: Object, wanted: Object) -> bool:
    """Return whether two Deployments or ReplicaSets run the same pods.

    Differences in startup checks and from `kubectl rollout restart` do not count. Adding the
    annotation LIMITED, which restricts the pods' network access, counts as a change. Removing that
    annotation does not.
    """
    was, will_be = (LIMITED in meta.annotations(it["spec"]["template"]) for it in (running, wanted))
    if will_be and not was:
        return False
    first, second = (removed(each)["spec"]["template"] for each in (running, wanted))
    return first == second or pod_templates.are_equivalent(first, second)


def removed(deployment: Object) -> Object:
    """Return a copy of the workload without its startup checks, for comparing it with another."""
    result = copy.deepcopy(deployment)
    template = result["spec"]["template"] = revisions.without_hash(result["spec"]["template"])
    notes = template["metadata"].pop("annotations", {})
    if kept := {name: each for name, each in notes.items() if name in _OF_THE_PROGRAM}:
        template["metadata"]["annotations"] = kept
    for each in _container(result).get("ports", ()):
        each.pop("name", None)
    if probed_port(result):
        del _container(result)["readinessProbe"]
    return result


def _asking(deployment: Object, request: FirstRequest) -> Object:
    result = copy.deepcopy(deployment)
    template = result["spec"]["template"]
    template["metadata"]["annotations"] = {
        **meta.annotations(template),
        ANNOTATION: request.to_text(),
    }
    return result


def _container(deployment: Object) -> Object:
    first: Object = deployment["spec"]["template"]["spec"]["containers"][0]
    return first
