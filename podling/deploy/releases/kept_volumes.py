"""Adds the data volumes of the current release to an earlier one, for a rollback. Pure.

Without them, the old code would not find the data, and what it writes would be lost with its pod.
"""

import copy
from collections.abc import Container, Mapping, Sequence

from podling.deploy import own_objects
from podling.deploy.own_objects import claim_paths
from podling.deploy.releases.release import Release
from podling.kube.deployments import release_labels
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.kube.objects.project_labels import TOGETHER, WRITES

_CLAIM = "PersistentVolumeClaim"
_TERMS = "requiredDuringSchedulingIgnoredDuringExecution"


def applied(
    goal: Release, today: Release, services: Container[str]
) -> tuple[list[Object], list[str]]:
    """Return the objects of a rollback's target release, `goal`, with the volumes that `services`
    have gained since that release. Also return a note for the user about each such volume.
    """
    objects, notes, kept = [], [], set[str]()
    for obj in goal.objects:
        now = today.workloads[meta.name(obj)] if meta.name(obj) in services else None
        if now and now["kind"] == obj["kind"] and (added := _added(goal, obj, now)):
            objects.append(_with_claims(obj, now, added))
            kept |= added.keys()
            notes += [
                f"{meta.name(obj)} keeps the volume {claim} at {path}"
                for claim, path in added.items()
            ]
        else:
            objects.append(obj)
    kept -= {meta.name(each) for each in objects if each["kind"] == _CLAIM}
    claims = [each for each in today.objects if each["kind"] == _CLAIM and meta.name(each) in kept]
    return [*claims, *objects], notes


def _added(goal: Release, old: Object, now: Object) -> dict[str, str]:
    """Return the mount path of each claim that a workload has now, but did not have in the
    rollback's target release.
    """
    had, labels = claim_paths(old), meta.labels(now["spec"]["template"])
    of_others = {claim for each in goal.workloads.values() for claim in own_objects.written(each)}
    return {
        claim: path
        for claim, path in claim_paths(now).items()
        if claim not in had
        and path not in had.values()
        # A volume with a single writer goes back to the service that was its writer.
        and not (claim in of_others and labels.get(WRITES + claim) == "true")
    }


def _with_claims(old: Object, now: Object, added: Mapping[str, str]) -> Object:
    result = copy.deepcopy(old)
    template, todays = result["spec"]["template"], now["spec"]["template"]
    new_mounts = [each for each in _mounts(now) if _claim(each[0]) in added]
    paths = {mount["mountPath"] for _, mount in new_mounts}
    old_mounts = [each for each in _mounts(result) if each[1]["mountPath"] not in paths]
    _set_mounts(result, sorted([*old_mounts, *new_mounts], key=lambda each: not _claim(each[0])))
    wanted = {TOGETHER, *(WRITES + each for each in added)}
    template["metadata"]["labels"] |= {k: v for k, v in meta.labels(todays).items() if k in wanted}
    _merge_scheduling(template["spec"], todays["spec"])
    if now["spec"].get("strategy") == release_labels.RECREATE:
        _stop_first(result)
    return result


def _mounts(workload: Object) -> list[tuple[Object, Object]]:
    """Return a (volume, volumeMount) pair for each mount of a workload's container."""
    volumes = {it["name"]: it for it in workload["spec"]["template"]["spec"].get("volumes", ())}
    mounts = own_objects.container(workload).get("volumeMounts", ())
    return [(volumes[each["name"]], each) for each in mounts]


def _claim(volume: Object) -> str:
    return str(volume.get("persistentVolumeClaim", {}).get("claimName", ""))


def _set_mounts(workload: Object, mounts: Sequence[tuple[Object, Object]]) -> None:
    """Replace a workload's volumes and mounts.

    The volumes get the names that a deploy would give them. Otherwise, the next deploy would
    replace the pods just because those names differ.
    """
    sources: list[Object] = []
    volumes: list[Object] = []
    renamed = []
    for volume, mount in mounts:
        if volume not in sources:
            sources.append(volume)
            prefix = volume["name"].rpartition("-")[0]
            volumes.append(volume | {"name": f"{prefix}-{len(volumes)}"})
        renamed.append(mount | {"name": volumes[sources.index(volume)]["name"]})
    workload["spec"]["template"]["spec"]["volumes"] = volumes
    own_objects.container(workload)["volumeMounts"] = renamed


def _merge_scheduling(spec: Object, todays: Object) -> None:
    """Copy the current pod's affinity rules into the pod spec of a rollback that keeps the current
    volumes.

    They keep the pod on the volumes' node, and keep two writers of one volume from running at once.
    """
    spec.pop("topologySpreadConstraints", None)
    before = spec.get("affinity", {})
    affinity = before | copy.deepcopy(todays.get("affinity", {}))
    for term in before.get("podAntiAffinity", {}).get(_TERMS, ()):
        if term not in affinity["podAntiAffinity"][_TERMS]:
            affinity["podAntiAffinity"][_TERMS].append(term)
    spec |= own_objects.present(affinity=affinity)


def _stop_first(deployment: Object) -> None:
    """Switch a Deployment to the Recreate strategy, and remove its preStop pause.

    No new pod serves during that pause, so it would only lengthen the outage.
    """
    deployment["spec"]["strategy"] = release_labels.RECREATE
    container = own_objects.container(deployment)
    lifecycle = container.pop("lifecycle", {})
    if pause := lifecycle.pop("preStop", None):
        spec = deployment["spec"]["template"]["spec"]
        spec["terminationGracePeriodSeconds"] -= pause.get("sleep", {}).get("seconds", 0)
    container |= own_objects.present(lifecycle=lifecycle)
