"""Reconstructs a release from a project's running objects, if the project was deployed without a
release history. Pure.
"""

import base64
import copy

from podling.deploy import checks, domains, manifests, own_objects
from podling.deploy.live import CLAIM, Live
from podling.deploy.releases.release import SUCCEEDED, Release, Summary
from podling.deploy.settings import Recipe, Settings
from podling.kube import kinds
from podling.kube.deployments import release_labels
from podling.kube.objects import meta, project_labels, project_users
from podling.kube.objects.meta import Object
from podling.node.images import packed_names

_KEPT_FIELDS = {
    CLAIM: ("accessModes", "resources"),
    kinds.JOB: ("backoffLimit", "template"),
    kinds.SERVICE: ("selector", "ports"),
    kinds.DEPLOYMENT: ("replicas", "selector", "template"),
    kinds.INGRESS: ("rules", "tls"),
}


def adopted(live: Live, number: int) -> Release | None:
    workloads = live.own(kinds.JOB) | live.own(kinds.DEPLOYMENT)
    if not workloads:
        return None
    objects = [_manifest(live, each) for kind in _KEPT_FIELDS for each in live.own(kind).values()]
    packed = [name for name, each in workloads.items() if _is_packed(each)]
    # The original dependencies are unknown. Assume that Jobs need the services that run pulled
    # images, such as databases, and that packed code needs the Jobs.
    jobs = list(live.own(kinds.JOB))
    images = [name for name in workloads if name not in packed and name not in jobs]
    needs: dict[str, list[str]] = {name: [] for name in workloads}
    needs |= dict.fromkeys(packed, jobs)
    needs |= dict.fromkeys(jobs, images)
    began = max(each["metadata"]["creationTimestamp"] for each in workloads.values())
    return Release(
        number,
        Summary("adopted", time=began, needs=needs),
        SUCCEEDED,
        objects=manifests.scaled(objects, {}),
        settings=_settings(live, workloads, packed),
    )


def _is_packed(workload: Object) -> bool:
    return packed_names.is_reserved(own_objects.container(workload)["image"])


def _manifest(live: Live, stored: Object) -> Object:
    """Return a stored object without what the cluster has added to it."""
    kind, name = own_objects.kind_of(stored), meta.name(stored)
    spec = {
        it: copy.deepcopy(stored["spec"][it]) for it in _KEPT_FIELDS[kind] if it in stored["spec"]
    }
    made = own_objects.own(kind, live.project, name, spec=spec)
    if kind == kinds.SERVICE and "ports" not in spec:
        spec["clusterIP"] = "None"
    elif kind == kinds.INGRESS and "tls" in spec:
        notes = meta.annotations(stored).items()
        made["metadata"]["annotations"] = {k: v for k, v in notes if k in domains.ANNOTATIONS}
    elif kind == kinds.JOB:
        ours = own_objects.NAME, own_objects.INSTANCE, project_labels.WRITES
        labels = meta.labels(spec["template"]).items()
        marks = project_users.marks(spec["template"])
        spec["template"]["metadata"] = {"labels": {k: v for k, v in labels if k.startswith(ours)}}
        if marks:
            spec["template"]["metadata"]["annotations"] = marks
        made["metadata"]["annotations"] = dict(meta.annotations(stored))
    elif kind == kinds.DEPLOYMENT:
        spec["strategy"] = (
            release_labels.RECREATE if own_objects.written(stored) else release_labels.ROLLING
        )
        rules = live.own(kinds.INGRESS).get(name, {}).get("spec", {}).get("rules") or [{}]
        return checks.added(made, checks.probed_port(made), rules[0].get("host", ""))
    return made


def _settings(live: Live, workloads: dict[str, Object], packed: list[str]) -> Settings:
    """Reconstruct a project's variables from its running workloads.

    The secret variables that all packed services share are assumed to come from its `.env`.
    """
    secret = {name: _secret_variables(live, each) for name, each in workloads.items()}
    common = dict(set.intersection(*({*secret[it].items()} for it in packed))) if packed else {}
    recipes = {}
    for name, workload in workloads.items():
        given = own_objects.container(workload).get("env", ())
        plain = {it["name"]: it.get("value", "").replace("$$", "$") for it in given}
        rest = dict(secret[name].items() - common.items()) if name in packed else secret[name]
        files = [None, rest] if name in packed else [rest]
        recipes[name] = Recipe({}, list(files), plain, is_own_code=name in packed)
    return Settings(file=common, recipes=recipes, fixed=["PORT"], is_inferred=True)


def _secret_variables(live: Live, workload: Object) -> dict[str, str]:
    sources = own_objects.container(workload).get("envFrom", ())
    names = (each.get("secretRef", {}).get("name") for each in sources)
    secrets = live.own(kinds.SECRET)
    return {
        name: base64.b64decode(value).decode(errors="replace")
        for each in names
        for name, value in secrets.get(each, {}).get("data", {}).items()
    }
