"""Makes steps and schedules from one custom object and its CRD."""

import contextlib
from pathlib import Path

from podling.explore.errors import ExploreError
from podling.explore.observing.states import Place
from podling.explore.planning import spec_changes
from podling.explore.planning.schedules import Fault, Schedule
from podling.explore.planning.spec_changes import Change
from podling.explore.scenario import Scenario, Step
from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects import errors, meta
from podling.kube.objects.meta import Object
from podling.testing import manifests
from podling.testing.handle import ClusterFork

CREATED, CHANGED, CHANGED_BACK = 1, 2, 3
"""The steps of a run that changes a field."""


class Sample:
    """The object of `Scenario.sample`, in a cluster that has its CRD. Raises ExploreError."""

    def __init__(self, cluster: ClusterFork, scenario: Scenario) -> None:
        self._scenario = scenario
        file = Path(scenario.cwd or "", scenario.sample or "")
        try:
            objects = list(manifests.read(file))
        except manifests.ManifestError as error:
            raise ExploreError(str(error)) from None
        if len(objects) != 1 or not meta.name(objects[0]):
            raise ExploreError(
                f"{file} must have one object with a name; apply others in the setup"
            )
        self.obj = obj = objects[0]
        self._kind, schema = _definition(cluster, obj)
        self.namespace = meta.namespace(obj) or "default"
        self._path = self._kind.path(self.namespace, meta.name(obj))
        self._changes = spec_changes.of_object(schema, obj)

    def has(self, place: Place) -> bool:
        """Return whether a field is in the spec that we write, and that an operator may respell."""
        key, path = place
        is_own = (key.kind, key.name) == (self.obj["kind"], meta.name(self.obj))
        return is_own and bool(path) and path[0] not in spec_changes.NOT_SPEC

    def life(self) -> list[Step]:
        """Return the steps at which faults are tried."""

        def change(cluster: ClusterFork) -> None:
            for each in self._changes:
                if not self._write(cluster, self.obj, each.applied(self.obj)):
                    return

        def delete(cluster: ClusterFork) -> None:
            with contextlib.suppress(errors.NotFound):
                cluster.api.request("DELETE", self._path)
            name = f"{self._kind.resource}/{meta.name(self.obj)}"
            cluster.wait_for_deletion(name, namespace=self.namespace, timeout=self._scenario.budget)

        def create(cluster: ClusterFork) -> None:
            cluster.api.request("POST", self._kind.path(self.namespace), self.obj)

        return [create, change, delete, create]

    def writing(self, old: Object, new: Object, refusals: list[str]) -> Step:
        """Return a step that gives the object a new spec, or notes why the API has refused that."""

        def write(cluster: ClusterFork) -> None:
            if refusal := self._write(cluster, old, new):
                refusals.append(refusal)

        return write

    def schedules(self) -> list[Schedule]:
        """A change that `only` spells out is tried even if it is not among the generated ones."""
        changes = list(self._changes)
        for name in self._scenario.only:
            with contextlib.suppress(ValueError):
                changes.append(Change.parse(name.removeprefix(f"{CHANGED}:{Fault.CHANGE}:")))
        texts = dict.fromkeys(map(str, changes))
        return [Schedule(CHANGED, Fault.CHANGE, change=text) for text in texts]

    def _write(self, cluster: ClusterFork, old: Object, new: Object) -> str:
        """Keep others' defaults, as `kubectl apply` does. Return the API's refusal, if any."""
        patch = _merge_patch(old, new)
        try:
            try:
                media_type = "application/merge-patch+json"
                cluster.api.request("PATCH", self._path, patch, content_type=media_type)
            except errors.NotFound:
                cluster.api.request("POST", self._kind.path(self.namespace), new)
        except errors.ApiError as error:
            if "failed calling webhook" in error.message:
                raise
            return error.message
        return ""


def _merge_patch(old: Object, new: Object) -> Object:
    patch: Object = dict.fromkeys(old.keys() - new.keys())
    for name, value in new.items():
        if value != old.get(name):
            is_nested = isinstance(value, dict) and isinstance(old.get(name), dict)
            patch[name] = _merge_patch(old[name], value) if is_nested else value
    return patch


def _definition(cluster: ClusterFork, obj: Object) -> tuple[Kind, Object]:
    group, _, version = obj["apiVersion"].rpartition("/")
    for each in cluster.api.request("GET", kinds.CUSTOM_RESOURCE_DEFINITION.path())["items"]:
        spec = each["spec"]
        for served in spec["versions"]:
            if (spec["group"], served["name"], spec["names"]["kind"]) == (
                group,
                version,
                obj["kind"],
            ):
                is_namespaced = spec["scope"] == "Namespaced"
                kind = Kind(group, version, obj["kind"], spec["names"]["plural"], is_namespaced)
                return kind, served["schema"]["openAPIV3Schema"]
    raise ExploreError(f"the setup has installed no CRD for {obj['kind']} in {obj['apiVersion']}")
