"""Finds what a cluster cannot enforce where CEL is missing, for `podling up` and `podling status`.

Such objects are refused when they are written, but the cluster may have got them with another
Python, from a backup, or through another machine.
"""

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from http import HTTPStatus
from typing import Any

from podling.cluster.clients.api_client import ApiProbe, ProbeError
from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import Cluster
from podling.kube import kinds
from podling.kube.cel import availability
from podling.kube.kinds import Kind
from podling.kube.objects import meta
from podling.kube.objects.meta import Object

ASK_SECONDS = 10.0
NAMES_MAX = 10
_POLICIES = {
    kinds.VALIDATING_ADMISSION_POLICY: kinds.VALIDATING_ADMISSION_POLICY_BINDING,
    kinds.MUTATING_ADMISSION_POLICY: kinds.MUTATING_ADMISSION_POLICY_BINDING,
}
_WEBHOOKS = {
    kinds.VALIDATING_WEBHOOK_CONFIGURATION: "ValidatingAdmissionWebhook",
    kinds.MUTATING_WEBHOOK_CONFIGURATION: "MutatingAdmissionWebhook",
}
"""Each kind with its admission plugin. The plugin of a policy has the name of its kind."""
_DEVICES = kinds.DEVICE_CLASS, kinds.RESOURCE_CLAIM_TEMPLATE, kinds.RESOURCE_CLAIM
_REFUSES = "every request that they match is refused there"

type Get = Callable[[str], Any]


def notes(places: Sequence[str]) -> list[str]:
    """Return the limit of the replicas or machines in `places`, if there are any."""
    if not places:
        return []
    return [
        f"CEL is missing on {', '.join(places)}, so {availability.EFFECT} there. To get it, "
        f"{availability.REMEDY}, and then run `podling down` and `podling up`"
    ]


def problems(layout: Layout, cluster: Cluster, places: Sequence[str]) -> list[str]:
    """Return a sentence for each kind of stored object that needs CEL, if `places` lack it."""
    if not places:
        return []
    missing = f"CEL is missing on {', '.join(places)}"
    disabled = cluster.disable_admission_plugins.split(",")
    try:
        with ApiProbe.of(layout).session(ASK_SECONDS) as session:
            get = partial(session.get_json, cluster.api_address, cluster.api_port)
            return [
                f"{missing}, so these {kind.plural} cannot be enforced, and {effect}: "
                f"{_names(objects)}. Either {availability.REMEDY}, or delete each with: "
                f"podling kubectl delete {kind.kind.lower()} NAME"
                + (" --namespace NAMESPACE" if kind.namespaced else "")
                + (", which also deletes all objects of that kind" if _defines_kinds(kind) else "")
                for kind, objects, effect in _needing_cel(get, disabled)
                if objects
            ]
    except ProbeError as error:
        return [f"{missing}, and the objects that need it could not be checked: {error}"]


def _defines_kinds(kind: Kind) -> bool:
    return kind == kinds.CUSTOM_RESOURCE_DEFINITION


def _needing_cel(
    get: Get, disabled_plugins: Sequence[str]
) -> Iterator[tuple[Kind, list[Object], str]]:
    """Yield each kind, its objects that need CEL, and what happens without it."""
    for kind, binding_kind in _POLICIES.items():
        if kind.kind not in disabled_plugins:
            bound = {each["spec"].get("policyName") for each in _listed(get, binding_kind)}
            yield kind, [each for each in _listed(get, kind) if meta.name(each) in bound], _REFUSES
    for kind, plugin in _WEBHOOKS.items():
        if plugin not in disabled_plugins:
            yield kind, _having(get, kind, "matchConditions"), _REFUSES
    kind = kinds.CUSTOM_RESOURCE_DEFINITION
    with_rules = _having(get, kind, "x-kubernetes-validations")
    yield kind, with_rules, "their objects cannot be created or changed there"
    for kind in _DEVICES:
        selecting = _having(get, kind, "cel")
        waiting = [each for each in selecting if "allocation" not in (each.get("status") or {})]
        yield kind, waiting, "no devices are allocated for them there"


def _having(get: Get, kind: Kind, field: str) -> list[Object]:
    return [
        each
        for each in _listed(get, kind)
        if _has_field([each.get("spec"), each.get("webhooks")], field)
    ]


def _has_field(value: object, field: str) -> bool:
    """Return whether a JSON value has a field of that name that is not empty, at any depth."""
    if isinstance(value, dict):
        return bool(value.get(field)) or _has_field(list(value.values()), field)
    return isinstance(value, list) and any(_has_field(each, field) for each in value)


def _listed(get: Get, kind: Kind) -> list[Object]:
    """List a kind. An earlier version of Kubernetes may have it only as a beta, or not at all."""
    for version in kind.version, "v1beta2", "v1beta1", "v1alpha1":
        try:
            return list(get(f"/apis/{kind.group}/{version}/{kind.plural}")["items"])
        except ProbeError as error:
            if error.status != HTTPStatus.NOT_FOUND:
                raise
    return []


def _names(objects: Sequence[Object]) -> str:
    keys = [meta.join_key(meta.namespace(each), meta.name(each)) for each in objects]
    more = f" and {len(keys) - NAMES_MAX} more" if len(keys) > NAMES_MAX else ""
    return ", ".join(keys[:NAMES_MAX]) + more
