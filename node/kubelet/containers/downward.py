"""The downward API: the values of `fieldRef` and `resourceFieldRef`. Pure.

Sources: Kubernetes documentation, "Downward API", and the API reference of ObjectFieldSelector and
ResourceFieldSelector.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from functools import lru_cache

from podling.kube.objects import meta, quantity
from podling.kube.objects.meta import Object
from podling.node.kubelet.planning import pod_spec

_SUBSCRIPT = re.compile(r"(metadata\.(?:labels|annotations))\['(.+)'\]")


@dataclass(frozen=True, slots=True)
class PodFacts:
    """The facts that the downward API needs beyond the pod object: addresses and node resources."""

    pod_ips: tuple[str, ...]
    host_ips: tuple[str, ...]
    allocatable: Mapping[str, str]
    """The node's `cpu` and `memory`: stands in for limits that are not set."""


def field_value(pod: Object, path: str, facts: PodFacts) -> str:
    """The value of `fieldRef.fieldPath`; ValueError if there is no such field."""
    subscript = _SUBSCRIPT.fullmatch(path)
    if subscript:
        which = meta.labels if subscript.group(1) == "metadata.labels" else meta.annotations
        return which(pod).get(subscript.group(2), "")
    origin = {
        "kubernetes.io/config.seen": pod["metadata"].get("creationTimestamp", ""),
        "kubernetes.io/config.source": "api",
    }
    if path == "metadata.labels":
        return _lines(meta.labels(pod))
    if path == "metadata.annotations":
        return _lines({**origin, **meta.annotations(pod)})
    values: dict[str, str] = {
        "metadata.name": meta.name(pod),
        "metadata.namespace": meta.namespace(pod),
        "metadata.uid": meta.uid(pod),
        "spec.nodeName": pod["spec"].get("nodeName", ""),
        "spec.serviceAccountName": pod["spec"].get("serviceAccountName", ""),
        "status.podIP": next(iter(facts.pod_ips), ""),
        "status.podIPs": ",".join(facts.pod_ips),
        "status.hostIP": next(iter(facts.host_ips), ""),
        "status.hostIPs": ",".join(facts.host_ips),
    }
    if path not in values:
        raise ValueError(f"unsupported fieldPath: {path}")
    return values[path]


def resource_value(pod: Object, reference: Object, container_name: str, facts: PodFacts) -> str:
    """The value of a `resourceFieldRef`, in units of its divisor, rounded up.

    A limit that is not set is the pod's, or else the node's allocatable amount; a request that is
    not set is the limit, if that is set, and otherwise 0.
    """
    name = reference.get("containerName") or container_name
    spec = pod_spec.container(pod, name)
    if spec is None:
        raise ValueError(f'container "{name}" not found')
    section, _, resource = reference["resource"].partition(".")
    if section not in ("limits", "requests") or not resource:
        raise ValueError(f"unsupported container resource: {reference['resource']}")
    resources = spec.get("resources", {})
    limit = resources.get("limits", {}).get(resource)
    if section == "limits":
        of_pod = pod["spec"].get("resources", {}).get("limits", {}).get(resource)
        limits = (each for each in (limit, of_pod) if each and quantity.parse(each))
        amount = next(limits, facts.allocatable.get(resource, "0"))
    else:
        amount = resources.get("requests", {}).get(resource) or limit or "0"
    divisor = quantity.parse(reference.get("divisor") or "1") or quantity.parse("1")
    return str(-(-quantity.parse(amount).nanos // divisor.nanos))


def _lines(values: Mapping[str, str]) -> str:
    """Format labels or annotations as sorted `key="value"` lines, quoted as Go does."""
    return _formatted(tuple(values.items()))


@lru_cache(2)  # Any number of a pod's files may show the same 256 KiB.
def _formatted(items: tuple[tuple[str, str], ...]) -> str:
    return "\n".join(f'{key}="{"".join(map(_escaped, value))}"' for key, value in sorted(items))


@lru_cache(256)
def _escaped(character: str) -> str:
    if "\x80" <= character <= "\xff" and not character.isprintable():
        return f"\\u{ord(character):04x}"
    unlike_python = {'"': '\\"', "\a": "\\a", "\b": "\\b", "\f": "\\f", "\v": "\\v"}
    return unlike_python.get(character) or repr(character)[1:-1]
