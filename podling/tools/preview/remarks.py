"""Warnings about new pods that cannot start, and old pods that miss a change. Pure."""

from collections import defaultdict
from collections.abc import Iterator
from typing import NamedTuple

from podling.kube import kinds
from podling.kube.objects import conditions, meta, pod_state
from podling.kube.objects.meta import Object
from podling.tools.preview.pods import PodChanges, workload_of
from podling.tools.preview.state import Key, State, controller_of, key_of, of_kind

_SOURCES = {
    **dict.fromkeys(("configMap", "configMapRef", "configMapKeyRef"), kinds.CONFIG_MAP),
    **dict.fromkeys(("secret", "secretRef", "secretKeyRef"), kinds.SECRET),
}


class _Use(NamedTuple):
    source: Key
    keys: list[str]
    """The keys that the pod reads. An empty list means all keys."""
    is_optional: bool


def warnings(before: State, after: State, pods: PodChanges) -> Iterator[str]:
    """Yield one sentence for each workload and problem."""
    found: dict[tuple[Key, str], list[Object]] = defaultdict(list)
    for pod, text in _about_pods(before, after, pods):
        found[workload_of(pod, after), text].append(pod)
    for (workload, text), some in sorted(found.items(), key=lambda item: item[0]):
        yield f"{workload}: {counted(len(set(map(meta.uid, some))), 'pod')} {text}"
    refusals = {
        event["involvedObject"].get("uid"): event.get("message")
        for key, event in of_kind(after, kinds.EVENT).items()
        if event != before.get(key)
    }
    for key, obj in after.items():
        if meta.uid(obj) in refusals and _lacks_pods(obj):  # Otherwise a retry has succeeded.
            yield f"{controller_of(obj) or key}: {refusals[meta.uid(obj)]}"


def counted(count: int, noun: str) -> str:
    return f"{count} {noun}{'s' * (count != 1)}"


def _about_pods(before: State, after: State, pods: PodChanges) -> Iterator[tuple[Object, str]]:
    for pod in pods.awaited:
        yield pod, "counted as replaced, although the rollout has not come that far"
    for pod in pods.held:
        yield (
            pod,
            f"not replaced, although the template differs, because {pods.rollout_blocker(pod)}",
        )
    for pod in pods.kept:
        for use in _uses(pod):
            if _content(use, before) != _content(use, after):
                verb = "changes" if use.source in after else "is deleted"
                yield pod, f"not replaced, although {use.source} {verb}"
    for pod in pods.added:
        scheduled = conditions.of(pod, "PodScheduled") or {}
        if scheduled.get("status") == conditions.FALSE:
            yield pod, f"cannot be scheduled: {scheduled.get('message')}"
        for use in _uses(pod) if not pod_state.is_finished(pod) else ():
            if not use.is_optional and use.source not in after:
                yield pod, f"cannot start without {use.source}"
            elif not use.is_optional and (lacking := set(use.keys) - _content(use, after).keys()):
                yield pod, f"cannot start without the key {min(lacking)} of {use.source}"


def _lacks_pods(workload: Object) -> bool:
    spec, status = workload.get("spec") or {}, workload.get("status") or {}
    if "desiredNumberScheduled" in status:
        return bool(status["currentNumberScheduled"] < status["desiredNumberScheduled"])
    existing = sum(status.get(count, 0) for count in ("replicas", "active", "succeeded"))
    return bool(existing < spec.get("replicas", 1))


def _uses(pod: Object) -> Iterator[_Use]:
    """Yield the ConfigMaps and Secrets in a pod's volumes and environment."""
    spec = pod["spec"]
    places = list(spec.get("volumes") or ())
    places += [each for one in places for each in one.get("projected", {}).get("sources") or ()]
    for container in *spec["containers"], *(spec.get("initContainers") or ()):
        places += container.get("envFrom") or ()
        places += [each.get("valueFrom") or {} for each in container.get("env") or ()]
    for place in places:
        for field in place.keys() & _SOURCES.keys():
            reference = place[field]
            name = reference.get("secretName") or reference.get("name", "")
            keys = [each["key"] for each in reference.get("items") or [reference] if "key" in each]
            source = key_of(_SOURCES[field], meta.namespace(pod), name)
            yield _Use(source, keys, bool(reference.get("optional")))


def _content(use: _Use, state: State) -> Object:
    obj = state.get(use.source, {})
    content = (obj.get("data") or {}) | (obj.get("binaryData") or {})
    return {key: value for key, value in content.items() if key in use.keys or not use.keys}
