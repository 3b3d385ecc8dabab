"""Calculates the quota usage that a write adds, and rejects it if a quota is exceeded. Pure.

Source: `CheckRequest` of upstream's ResourceQuota plugin, whose error texts are used here.
"""

from collections.abc import Iterable, Sequence

from podling.controlplane.apiserver.admission.attributes import Admission
from podling.kube.objects import meta, resource_lists
from podling.kube.objects.meta import Object
from podling.kube.objects.resource_lists import ResourceList
from podling.kube.quota.evaluator import Evaluator


def charge(
    quotas: Iterable[Object], admission: Admission, evaluator: Evaluator, now: float
) -> list[Object]:
    """Return the quotas whose `status.used` the write changes, with their new usage.

    Raises errors.Forbidden if a quota does not allow the write.
    """
    new, old = admission.obj, admission.old
    assert new is not None
    concerned = [
        quota
        for quota in quotas
        if evaluator.matching(_amounts(quota, "hard")) and evaluator.is_for(quota, new)
    ]
    for quota in concerned:
        if text := _evaluation_error(quota, new, evaluator):
            raise admission.forbidden(text)
    if not concerned:
        return []
    usage = evaluator.usage(new, now)
    before = evaluator.usage(old, now) if old is not None else {}
    charged = []
    for quota in concerned:
        counted = old is not None and evaluator.is_for(quota, old)
        added = resource_lists.subtract(usage, before) if counted else usage
        hard, used = _amounts(quota, "hard"), _amounts(quota, "used")
        added = {name: amount for name, amount in added.items() if amount and name in hard}
        if not added:
            continue
        after = resource_lists.add(used, added)
        exceeded = [name for name in added if after[name] > hard[name]]
        if exceeded and admission.subresource != "status":
            raise admission.forbidden(_exceeded(quota, exceeded, (added, used, hard)))
        status = {**quota["status"], "used": resource_lists.dump(after)}
        charged.append({**quota, "status": status})
    return charged


def _evaluation_error(quota: Object, obj: Object, evaluator: Evaluator) -> str:
    """Return the reason why the quota cannot be evaluated for the object, or "" if it can."""
    limited = evaluator.matching(_amounts(quota, "hard"))
    if missing := evaluator.missing(limited, obj):
        return f"failed quota: {meta.name(quota)}: {missing}"
    if limited - _amounts(quota, "used").keys():
        names = ",".join(sorted(limited))
        return f"status unknown for quota: {meta.name(quota)}, resources: {names}"
    return ""


def _exceeded(quota: Object, names: Iterable[str], amounts: Sequence[ResourceList]) -> str:
    added, used, hard = (
        resource_lists.describe(resource_lists.select(each, names)) for each in amounts
    )
    return f"exceeded quota: {meta.name(quota)}, requested: {added}, used: {used}, limited: {hard}"


def _amounts(quota: Object, field: str) -> ResourceList:
    return resource_lists.parse((quota.get("status") or {}).get(field))
