"""Wraps the strategy of a kind, to drop and refuse what an earlier version does. Pure."""

import copy
from collections.abc import Collection, Mapping
from dataclasses import replace
from functools import partial
from typing import Any

import orjson

from podling.controlplane.apiserver.emulation import rules
from podling.controlplane.apiserver.emulation.fields import Fields
from podling.controlplane.apiserver.emulation.places import Places, type_name
from podling.controlplane.apiserver.strategies.strategy import Part, Strategy, WriteContext
from podling.kube import kinds, schema
from podling.kube.cel import withheld
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object
from podling.kube.objects.pod_defaults import CONTAINER_LISTS, default_pod_level_resources
from podling.kube.objects.qos import qos_class
from podling.kube.patches import manager_entries
from podling.kube.version_table import Feature

_POD_SPEC = type_name("PodSpec")
_SPREADING = "topologySpreadConstraints"
_COUNTED_FIRST = kinds.CUSTOM_RESOURCE_DEFINITION, kinds.RESOURCE_SLICE
"""The kinds in which a field that is then dropped increments the generation, as upstream."""


class Writes:
    """What the strategies of all kinds do differently in one version."""

    def __init__(self, minor: int, lacking: Collection[Feature], fields: Fields) -> None:
        self._known_but_off = {row.name for row in lacking if row.added <= minor}
        self.off = {row.name for row in lacking}
        self.fields = fields
        self.functions = tuple(name for row in lacking for name in row.functions.split())
        self._rules: dict[str, list[rules.Rule]] = {_POD_SPEC: []}
        for row in lacking:
            for short, rule in rules.RULES.get(row.name, {}).items():
                self._rules.setdefault(type_name(short), []).append(rule)
        self._places = Places(self._rules)

    def errors(self, root: str, obj: Object) -> list[FieldError]:
        return [
            error
            for name, part, prefix in self._places.of(root, obj)
            for rule in self._rules[name]
            for error in rule(part, prefix)
        ]

    def update_errors(self, resource: str, new: Object, old: Object) -> list[FieldError]:
        found = (
            each.get(resource) for name, each in rules.UPDATE_RULES.items() if name in self.off
        )
        return list(dict.fromkeys(error for rule in found if rule for error in rule(new, old)))

    def drop(self, root: str, new: Object, old: Object) -> None:
        """Drop what is behind disabled gates, except for those that the stored object uses."""
        in_use = {each.gate for each in self.fields.gated(root, old)}
        if "ImageVolume" in self.off - in_use:
            for spec in self.pod_specs(root, new):
                _unmount_images(spec)
        if "ProcMountType" in self.off and not self._unmasked(root, old):
            for context in self._unmasked(root, new):
                context["procMount"] = "Default"
        if "ContainerRestartRules" in self._known_but_off and not self._restarting(root, old):
            for container in self._restarting(root, new):
                del container["restartPolicy"]
        emptied = self._emptied_lifecycles(root, new, old)
        for each in self.fields.gated(root, new):
            if each.gate not in in_use:
                del each.holder[each.name]
        for container in emptied:
            if not container["lifecycle"]:
                del container["lifecycle"]

    def _emptied_lifecycles(self, root: str, new: Object, old: Object) -> list[Object]:
        """Return the containers whose `lifecycle` goes if it is empty without its stop signal.

        Earlier releases also dropped one that was sent empty, and left its manager. There it is
        dropped again, so that the same manifest replaces no pod.
        """
        if "ContainerStopSignals" not in self._known_but_off:
            return []
        found = [each for each in self._containers(root, new) if "lifecycle" in each]
        was_dropped = (
            found
            and b'"f:lifecycle":{}' in orjson.dumps(manager_entries.of(old))
            and all(each.get("lifecycle") != {} for each in self._containers(root, old))
        )
        return [each for each in found if each["lifecycle"] or was_dropped]

    def pod_specs(self, root: str, obj: Object) -> list[Object]:
        return [part for name, part, _ in self._places.of(root, obj) if name == _POD_SPEC]

    def _containers(self, root: str, obj: Object) -> list[Object]:
        return [each for spec in self.pod_specs(root, obj) for each in _containers(spec)]

    def _restarting(self, root: str, obj: Object) -> list[Object]:
        """Return the containers that have a restart policy, apart from sidecars."""
        return [
            each
            for spec in self.pod_specs(root, obj)
            for field, usual in (("containers", None), ("initContainers", "Always"))
            for each in spec.get(field) or ()
            if each.get("restartPolicy") not in (None, usual)
        ]

    def _unmasked(self, root: str, obj: Object) -> list[Object]:
        contexts = (each.get("securityContext") or {} for each in self._containers(root, obj))
        return [each for each in contexts if each.get("procMount") == "Unmasked"]


class OlderStrategy:
    """A `Strategy` that adds the steps of `Writes` to those of the newest version."""

    def __init__(self, newest: Strategy, writes: Writes) -> None:
        self._newest = newest
        self._writes = writes
        self._root = schema.type_of(newest.kind)
        self._plural = plural = newest.kind.plural
        tolerated = (
            each.get(plural) for name, each in rules.TOLERATED.items() if name in writes.off
        )
        self._tolerated = tuple(filter(None, tolerated))
        self._has_early_pod_resources = (
            newest.kind == kinds.POD
            and "PodLevelResourcesFixDefaulting" in writes.off
            and "PodLevelResources" not in writes.off
        )
        self.parts: Mapping[str, Part] = {
            name: replace(
                part,
                prepare=partial(self._prepare_part, part),
                validate=partial(self._validate_part, name, part),
            )
            for name, part in newest.parts.items()
        }

    def __getattr__(self, name: str) -> Any:
        return getattr(self._newest, name)

    def default(self, obj: Object) -> None:
        """Field ownership is recorded after this, so it includes the defaults of the version."""
        off = self._writes.off
        specs = self._writes.pod_specs(self._root, obj) if "ImageVolume" in off else ()
        images = [each.get("image") for spec in specs for each in spec.get("volumes") or ()]
        without_policy = [each for each in images if each and "pullPolicy" not in each]
        self._newest.default(obj)
        for image in without_policy:
            del image["pullPolicy"]
        if self._has_early_pod_resources and "resources" in (spec := obj["spec"]):
            given = copy.deepcopy(spec["resources"])
            default_pod_level_resources(spec)
            spec["resources"] = _without_default_limits(spec["resources"], given)

    def prepare_create(self, obj: Object, context: WriteContext) -> None:
        self._drop(obj, {})
        if self._newest.kind != kinds.POD:
            self._newest.prepare_create(obj, context)
            return
        spec, off = obj["spec"], self._writes.off
        given = copy.deepcopy({key: spec[key] for key in spec.keys() & {_SPREADING, "resources"}})
        self._newest.prepare_create(obj, context)
        if _SPREADING in given and "MatchLabelKeysInPodTopologySpreadSelectorMerge" in off:
            spec[_SPREADING] = given[_SPREADING]
        if "resources" in given and "PodLevelResourcesFixDefaulting" in off:
            spec["resources"] = _without_default_limits(spec["resources"], given["resources"])
            obj["status"]["qosClass"] = qos_class(spec)

    def prepare_update(self, new: Object, old: Object, context: WriteContext) -> None:
        if self._newest.kind in _COUNTED_FIRST:
            self._newest.prepare_update(new, old, context)
            self._drop(new, old)
        else:
            self._drop(new, old)
            is_removed = self._has_early_pod_resources and "resources" not in new["spec"]
            self._newest.prepare_update(new, old, context)
            if is_removed:
                new["spec"].pop("resources", None)  # The newest version has restored them.

    def prepare_status(self, new: Object, old: Object, context: WriteContext) -> None:
        """Keep what the client cannot see, in each field of the status that it left as it was."""
        self._writes.drop(self._root, new, old)
        stored = old.get("status") or {}
        shown = copy.deepcopy(old)
        self._writes.fields.show(self._root, shown)
        for field, value in stored.items():
            if (new.get("status") or {}).get(field) == shown.get("status", {}).get(field):
                new.setdefault("status", {})[field] = copy.deepcopy(value)
        self._newest.prepare_status(new, old, context)

    def validate(self, obj: Object) -> list[FieldError]:
        with withheld.functions(self._writes.functions):
            return self._errors(self._newest.validate(obj), obj)

    def validate_update(self, new: Object, old: Object) -> list[FieldError]:
        with withheld.functions(self._writes.functions):
            errors = self._errors(self._newest.validate_update(new, old), new, old)
        return errors or self._writes.update_errors(self._plural, new, old)

    def _drop(self, new: Object, old: Object) -> None:
        self._writes.drop(self._root, new, old)
        self._newest.default(new)  # What is stored has the defaults of the newest version.

    def _prepare_part(self, part: Part, new: Object, old: Object) -> None:
        self._drop(new, old)
        part.prepare(new, old)

    def _validate_part(self, name: str, part: Part, new: Object, old: Object) -> list[FieldError]:
        errors = self._errors(part.validate(new, old), new, old)
        return errors or self._writes.update_errors(f"{self._plural}/{name}", new, old)

    def _errors(
        self, newest: list[FieldError], new: Object, old: Object | None = None
    ) -> list[FieldError]:
        """Return the errors of the newest version that apply, and the new ones of this version."""
        own = self._writes.errors(self._root, new)
        known = self._writes.errors(self._root, old) if own and old else []
        own = [each for each in own if each not in known]
        reported = {each.field for each in own}
        others = (each for each in newest if each.field not in reported)
        return own + [each for each in others if not each.message.endswith(self._tolerated)]


def _containers(spec: Object) -> list[Object]:
    return [each for field in CONTAINER_LISTS for each in spec.get(field) or ()]


def _unmount_images(spec: Object) -> None:
    """Remove the image volumes of a pod, and their mounts."""
    images = {each.get("name") for each in spec.get("volumes") or () if "image" in each}
    lists = [(spec, "volumes"), *((each, "volumeMounts") for each in _containers(spec))]
    for holder, field in lists if images else ():
        if kept := [each for each in holder.pop(field, ()) if each.get("name") not in images]:
            holder[field] = kept


def _without_default_limits(defaulted: Object, given: Object) -> Object:
    """Return pod-level resources whose only defaults are the requests of a pod that has limits."""
    if not given.get("limits"):
        return given
    added = {"cpu", "memory"} - given["limits"].keys()
    limits = {name: each for name, each in defaulted["limits"].items() if name not in added}
    return defaulted | {"limits": limits}
