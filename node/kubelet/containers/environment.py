"""Builds a container's environment variables from all their sources. Pure.

1. `envFrom`, in order;
2. `env`, in order, which overrides it and may refer to earlier variables;
3. Service variables (see `service_environment`) and POD_IP, which only fill gaps.

POD_IP is Podling's own: on the loopback network a server must bind its pod's address, and this
variable provides it.

Values are strings as in `os.environ`: non-text bytes are surrogates (PEP 383), and the container
gets the original bytes.
"""

import re
from collections import ChainMap
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import lru_cache, partial

from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.node.kubelet.containers import downward, expansion, references
from podling.node.kubelet.containers.downward import PodFacts
from podling.node.kubelet.containers.references import (
    CONFIG_MAP,
    SECRET,
    MissingReferenceError,
    Reference,
    Sources,
)

_ASSIGNMENT = re.compile(r"^[ \t]*([^#=\s]+)=(?:'([^']*)'|(.*))", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class EnvironmentInputs:
    """The objects, Services and facts from which the environments of a pod's containers are
    built.
    """

    sources: Sources
    services: Mapping[str, str]
    facts: PodFacts
    read_file: Callable[[str, str], str] = lambda volume, path: ""
    """Returns the text of a file, given the name of one of the pod's volumes and a path."""
    tolerates: Callable[[str], bool] = lambda fault: True
    """Returns whether to allow something that fails on Kubernetes."""


def build(pod: Object, spec: Object, inputs: EnvironmentInputs) -> dict[str, str]:
    """The variables of container `spec`; MissingReferenceError names what is missing."""
    values: dict[str, str] = {}
    known, allowance = ChainMap(values, dict(inputs.services)), expansion.Allowance()
    files = lru_cache(8)(partial(_assignments, inputs))
    for source in spec.get("envFrom") or []:
        values.update(_all_of(source, inputs, allowance))
    for entry in spec.get("env") or []:
        if selector := (entry.get("valueFrom") or {}).get("fileKeyRef"):
            value = _file_key(selector, files(selector["volumeName"], selector["path"]))
        else:
            value = _value(pod, spec, entry, known, inputs)
        if value is not None:
            values[entry["name"]] = allowance.take(value)
    gaps = dict(inputs.services)
    if inputs.facts.pod_ips:
        gaps["POD_IP"] = inputs.facts.pod_ips[0]
    return values | {name: value for name, value in gaps.items() if name not in values}


def count(spec: Object, sources: Sources) -> int:
    """Return the most variables that `env` and `envFrom` can yield, without building any."""
    named = references.of_environment({"envFrom": spec.get("envFrom")})
    found = (sources.objects.get((each.kind, each.name), {}) for each in named)
    keys = sum(len(obj.get(part) or ()) for obj in found for part in ("data", "binaryData"))
    return keys + len(spec.get("env") or ())


def _all_of(
    source: Object, inputs: EnvironmentInputs, allowance: expansion.Allowance
) -> dict[str, str]:
    prefix = source.get("prefix", "")
    found: dict[str, str] = {}
    for field_name, kind in (("configMapRef", CONFIG_MAP), ("secretRef", SECRET)):
        if field_name in source:
            named = source[field_name]
            reference = Reference(kind, named.get("name", ""), bool(named.get("optional")))
            for key, value in sorted((inputs.sources.data(reference) or {}).items()):
                if _is_usable(kind, reference.name, key, inputs):
                    text = allowance.take(value.decode(errors="surrogateescape"))
                    found[allowance.take(prefix + key)] = text
    return found


def _is_usable(kind: str, name: str, key: str, inputs: EnvironmentInputs) -> bool:
    is_binary = key in (inputs.sources.objects[kind, name].get("binaryData") or ())
    return not is_binary or inputs.tolerates(f"variables come from binaryData of {kind} {name}")


def _value(
    pod: Object, spec: Object, entry: Object, known: Mapping[str, str], inputs: EnvironmentInputs
) -> str | None:
    """Return the value of one `env` entry, or None if it refers to a missing optional key."""
    origin = entry.get("valueFrom")
    if not origin:
        return expansion.expand(entry.get("value", ""), known)
    try:
        if "fieldRef" in origin:
            return downward.field_value(pod, origin["fieldRef"]["fieldPath"], inputs.facts)
        if "resourceFieldRef" in origin:
            reference = origin["resourceFieldRef"]
            return downward.resource_value(pod, reference, spec["name"], inputs.facts)
    except ValueError as error:
        raise MissingReferenceError(f"variable {entry['name']}: {error}") from None
    if "configMapKeyRef" in origin:
        return _key(pod, CONFIG_MAP, origin["configMapKeyRef"], inputs)
    if "secretKeyRef" in origin:
        return _key(pod, SECRET, origin["secretKeyRef"], inputs)
    raise MissingReferenceError(
        f"variable {entry['name']}: valueFrom {', '.join(origin)} is not supported"
    )


def _key(pod: Object, kind: str, selector: Object, inputs: EnvironmentInputs) -> str | None:
    name, key = selector.get("name", ""), selector["key"]
    optional = bool(selector.get("optional"))
    data = inputs.sources.data(Reference(kind, name, optional))
    if data is not None and key in data and _is_usable(kind, name, key, inputs):
        return data[key].decode(errors="surrogateescape")
    if optional:
        return None
    raise MissingReferenceError(f"couldn't find key {key} in {kind} {meta.namespace(pod)}/{name}")


def _assignments(inputs: EnvironmentInputs, volume: str, path: str) -> dict[str, str]:
    """Read a file of `NAME='value'` lines in a volume. The first line for a name counts."""
    lines = _ASSIGNMENT.findall(inputs.read_file(volume, path))
    return {name: quoted or plain for name, quoted, plain in reversed(lines)}


def _file_key(selector: Object, assignments: Mapping[str, str]) -> str | None:
    """Return the value of a `fileKeyRef`."""
    key, path = selector["key"], selector["path"]
    if key in assignments:
        return assignments[key]
    if selector.get("optional"):
        return None
    raise MissingReferenceError(f'environment variable key "{key}" not found in file "{path}"')
