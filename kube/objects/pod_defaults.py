"""Defaulting of Pods and of the pod templates inside workloads.

Source: pkg/apis/core/v1/defaults.go of Kubernetes and the API reference of PodSpec. A template gets
what `default_pod_spec` sets. Only a Pod also gets requests copied from limits, and
`enableServiceLinks` (`default_pod`).
"""

import re
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from podling.kube.objects import quantity
from podling.kube.objects.filling import (
    fill,
    fill_zero,
    items,
    section,
)
from podling.kube.objects.meta import Object
from podling.kube.objects.pod_resources import HUGE_PAGES, is_pod_level, total

CONTAINER_LISTS = ("initContainers", "containers", "ephemeralContainers")
FILE_MODE = 0o644

_HOST_LABEL = "[a-zA-Z0-9]+(?:-+[a-zA-Z0-9]+)*"
_COMPONENT = "[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*"
_LATEST = re.compile(
    rf"(?![a-f0-9]{{64}}$)(?:(?:{_HOST_LABEL}(?:\.{_HOST_LABEL})*|\[[a-fA-F0-9:]+\])(?::[0-9]+)?/)?"
    rf"(?P<path>{_COMPONENT}(?:/{_COMPONENT})*)(?::latest(?:@sha256:[a-f0-9]{{64}})?)?"
)
"""A valid image reference, other than an image ID, whose tag is `latest` or defaults to it."""
_PATH_MAX = 255
_PROBES = ("livenessProbe", "readinessProbe", "startupProbe")
_PROBE_DEFAULTS = {
    "timeoutSeconds": 1,
    "periodSeconds": 10,
    "successThreshold": 1,
    "failureThreshold": 3,
}
#: Further default fields of each kind of volume source.
_SOURCE_DEFAULTS: dict[str, Object] = {
    "iscsi": {"iscsiInterface": "default"},
    "rbd": {"pool": "rbd", "user": "admin", "keyring": "/etc/ceph/keyring"},
    "scaleIO": {"storageMode": "ThinProvisioned", "fsType": "xfs"},
    "azureDisk": {
        "cachingMode": "ReadWrite", "kind": "Shared", "fsType": "ext4", "readOnly": False,
    },
}  # fmt: skip
#: Volume sources whose files have a mode.
_SOURCES_WITH_MODE = ("secret", "configMap", "downwardAPI", "projected")


def containers_with_paths(spec: Object, path: str) -> Iterator[tuple[Object, str]]:
    """Yield each init, regular and ephemeral container of the spec at `path`, with its field
    path.
    """
    for field in CONTAINER_LISTS:
        for index, container in enumerate(spec.get(field) or ()):
            yield container, f"{path}.{field}[{index}]"


def default_pod(pod: Object) -> None:
    """Apply all defaults to a Pod, in place."""
    spec = section(pod, "spec")
    default_pod_spec(spec)
    fill(spec, "enableServiceLinks", True)
    for field in ("initContainers", "containers"):
        for container in items(spec, field):
            _requests_from_limits(container)
            if spec.get("hostNetwork"):
                _host_ports_from_ports(container)
    if spec["terminationGracePeriodSeconds"] < 0:
        spec["terminationGracePeriodSeconds"] = 1
    _default_pod_ips(pod.get("status") or {})


def _default_pod_ips(status: Object) -> None:
    """Make `podIP` the first of `podIPs`. If they differ, `podIP` wins, for the sake of older
    clients.
    """
    first = (status.get("podIPs") or [{}])[0].get("ip")
    if status.get("podIP") and status["podIP"] != first:
        status["podIPs"] = [{"ip": status["podIP"]}]
    elif first:
        status["podIP"] = first


def default_pod_template(template: Object) -> None:
    """Apply all defaults to a PodTemplateSpec, in place."""
    section(template, "metadata")
    default_pod_spec(section(template, "spec"))


def default_pod_spec(spec: Object) -> None:
    """Apply the PodSpec defaults that Pods and templates share, in place."""
    fill_zero(spec, "restartPolicy", "Always")
    fill_zero(spec, "dnsPolicy", "ClusterFirst")
    fill_zero(spec, "schedulerName", "default-scheduler")
    fill(spec, "terminationGracePeriodSeconds", 30)
    fill(spec, "securityContext", {})
    _mirror_service_account(spec)
    for field in CONTAINER_LISTS:
        for container in items(spec, field):
            _default_container(container)
    for volume in items(spec, "volumes"):
        _default_volume(volume)


def _mirror_service_account(spec: Object) -> None:
    """Keep `serviceAccountName` and its old name `serviceAccount` equal, because both are shown."""
    name = spec.get("serviceAccountName") or spec.get("serviceAccount")
    if name:
        spec["serviceAccountName"] = name
        spec["serviceAccount"] = name


def _default_container(container: Object) -> None:
    if not container.get("imagePullPolicy"):
        container["imagePullPolicy"] = pull_policy(container.get("image") or "")
    fill_zero(container, "terminationMessagePath", "/dev/termination-log")
    fill_zero(container, "terminationMessagePolicy", "File")
    fill(container, "resources", {})
    for port in items(container, "ports"):
        fill_zero(port, "protocol", "TCP")
    for variable in items(container, "env"):
        if "valueFrom" in variable:
            _default_field_reference(variable["valueFrom"])
    for field in _PROBES:
        if (probe := container.get(field)) is not None:
            _default_probe(probe)
    if lifecycle := container.get("lifecycle"):
        for hook in ("postStart", "preStop"):
            _default_handler(lifecycle.get(hook))


def pull_policy(image: str) -> str:
    """`Always` for an image whose tag is `latest` or left out, else `IfNotPresent`."""
    # Upstream finds no tag in what is not a valid reference, such as a repository in upper case.
    if not (found := _LATEST.fullmatch(image)):
        return "IfNotPresent"
    path = found["path"] if "/" in image else f"library/{found['path']}"
    return "Always" if len(path) <= _PATH_MAX else "IfNotPresent"


def _default_probe(probe: Object) -> None:
    for field, value in _PROBE_DEFAULTS.items():
        probe[field] = probe.get(field) or value
    _default_handler(probe)
    if (grpc := probe.get("grpc")) is not None:
        fill(grpc, "service", "")


def _default_handler(handler: Object | None) -> None:
    http_get = (handler or {}).get("httpGet")
    if http_get is not None:
        fill_zero(http_get, "path", "/")
        fill_zero(http_get, "scheme", "HTTP")


def _default_field_reference(source: Object | None) -> None:
    if source is None:
        return
    if (reference := source.get("fieldRef")) is not None:
        fill_zero(reference, "apiVersion", "v1")
    if (reference := source.get("resourceFieldRef")) is not None:
        fill(reference, "divisor", "0")  # Go cannot leave it out, and means 1 by this.


def _host_ports_from_ports(container: Object) -> None:
    for port in items(container, "ports"):
        fill_zero(port, "hostPort", port.get("containerPort"))


def _requests_from_limits(container: Object) -> None:
    resources = section(container, "resources")
    limits = resources.get("limits")
    if not limits:
        return
    requests = section(resources, "requests")
    for resource, amount in limits.items():
        fill(requests, resource, amount)


def default_pod_level_resources(spec: Object) -> None:
    """Default the pod-level resources of a new or resized pod, after admission has set its
    containers'.

    Requests default to the containers' total, or else to the pod's limits. A limit defaults to the
    containers' total if every container has one.
    """
    resources = spec.get("resources") or {}
    if not resources.get("limits") and not resources.get("requests"):
        return
    limits, requests = resources.get("limits") or {}, resources.get("requests") or {}
    containers = [*items(spec, "initContainers"), *items(spec, "containers")]
    with suppress(ValueError):  # reported by validation
        summed = {name: each for name, each in total(spec, "limits").items() if is_pod_level(name)}
        for name, amount in summed.items():
            if name.startswith(HUGE_PAGES) and name not in requests:
                fill(limits, name, str(amount))
        for name, amount in total(spec, "requests").items():
            if name in ("cpu", "memory"):
                fill(requests, name, str(amount))
        for name in filter(is_pod_level, limits):
            fill(requests, name, limits[name])
        for name, amount in summed.items():
            if all(name in (one["resources"].get("limits") or ()) for one in containers):
                fill(limits, name, str(max(amount, quantity.parse(requests.get(name, 0)))))
    for field, amounts in (("limits", limits), ("requests", requests)):
        if amounts:
            resources[field] = amounts


def _default_volume(volume: Object) -> None:
    if not any(value is not None for field, value in volume.items() if field != "name"):
        volume["emptyDir"] = {}
    for field in _SOURCES_WITH_MODE:
        if (source := volume.get(field)) is not None:
            fill(source, "defaultMode", FILE_MODE)
    for field, defaults in _SOURCE_DEFAULTS.items():
        for name, value in defaults.items() if volume.get(field) is not None else ():
            fill(volume[field], name, value)
    claim = (volume.get("ephemeral") or {}).get("volumeClaimTemplate")
    if claim is not None:
        section(claim, "metadata")
        fill(section(claim, "spec"), "volumeMode", "Filesystem")
    if (image := volume.get("image")) is not None:
        fill_zero(image, "pullPolicy", pull_policy(image.get("reference") or ""))
    if (host_path := volume.get("hostPath")) is not None:
        fill(host_path, "type", "")
    _default_downward_items(volume.get("downwardAPI"))
    for source in items(volume.get("projected") or {}, "sources"):
        _default_downward_items(source.get("downwardAPI"))
        if (token := source.get("serviceAccountToken")) is not None:
            fill(token, "expirationSeconds", 3600)


def _default_downward_items(source: Any) -> None:
    for item in items(source or {}, "items"):
        _default_field_reference(item)


def merge_label_keys(pod: Object) -> None:
    """Narrow a new pod's selectors by its own values of `matchLabelKeys` and `mismatchLabelKeys`.

    Done once, so that the terms keep their meaning when the pod's labels change (KEP-3633).
    """
    labels = pod["metadata"].get("labels") or {}
    for term in _selecting_terms(pod["spec"]):
        own = [
            {"key": key, "operator": operator, "values": [labels[key]]}
            for field, operator in (("matchLabelKeys", "In"), ("mismatchLabelKeys", "NotIn"))
            for key in term.get(field) or ()
            if key in labels
        ]
        if own and (selector := term.get("labelSelector")) is not None:
            expressions = [*(selector.get("matchExpressions") or ()), *own]
            term["labelSelector"] = selector | {"matchExpressions": expressions}


def _selecting_terms(spec: Object) -> Iterator[Object]:
    """Yield every TopologySpreadConstraint and PodAffinityTerm of a pod spec."""
    yield from spec.get("topologySpreadConstraints") or ()
    for field in ("podAffinity", "podAntiAffinity"):
        rules = (spec.get("affinity") or {}).get(field) or {}
        yield from rules.get("requiredDuringSchedulingIgnoredDuringExecution") or ()
        for weighted in rules.get("preferredDuringSchedulingIgnoredDuringExecution") or ():
            yield weighted.get("podAffinityTerm") or {}
