"""The checks that the level `restricted` adds to `baseline`, or makes in place of one of those."""

from podling.controlplane.apiserver.admission.pod_security import baseline
from podling.controlplane.apiserver.admission.pod_security.findings import (
    Pod,
    Violation,
    named,
    setters,
    uses,
)

VOLUME_TYPES = frozenset({
    "configMap", "csi", "downwardAPI", "emptyDir", "ephemeral", "image", "persistentVolumeClaim",
    "projected", "secret",
})  # fmt: skip


def privilege_escalation(pod: Pod) -> Violation | None:
    given = pod.settings("allowPrivilegeEscalation")
    names = [name for name in pod.containers if given.get(name, True)]
    if not names or pod.is_windows:
        return None
    detail = f"{setters(names)} must set securityContext.allowPrivilegeEscalation=false"
    return Violation("allowPrivilegeEscalation != false", detail)


def capabilities(pod: Pod) -> Violation | None:
    if pod.is_windows:
        return None
    given = pod.settings("capabilities")
    names = [
        name for name in pod.containers if "ALL" not in (given.get(name, {}).get("drop") or ())
    ]
    causes = [
        f'{setters(names)} must set securityContext.capabilities.drop=["ALL"]' if names else "",
        baseline.added_capabilities(pod, ("NET_BIND_SERVICE",)),
    ]
    detail = "; ".join(filter(None, causes))
    return Violation("unrestricted capabilities", detail) if detail else None


def volume_types(pod: Pod) -> Violation | None:
    found = {}
    for volume in pod.spec.get("volumes") or ():
        types = {key for key, source in volume.items() if key != "name" and source is not None}
        if types.isdisjoint(VOLUME_TYPES):
            found[volume["name"]] = min(types, default="unknown")
    if not found:
        return None
    what = named("restricted volume type", sorted(set(found.values())))
    return Violation("restricted volume types", f"{named('volume', found)} {uses(found)} {what}")


def non_root(pod: Pod) -> Violation | None:
    if pod.has_user_namespace:
        return None
    if names := [name for name, value in pod.settings("runAsNonRoot").items() if not value]:
        detail = f"{setters(names)} must not set securityContext.runAsNonRoot=false"
    elif silent := pod.without("runAsNonRoot"):
        detail = f"pod or {setters(silent)} must set securityContext.runAsNonRoot=true"
    else:
        return None
    return Violation("runAsNonRoot != true", detail)


def root_user(pod: Pod) -> Violation | None:
    names = [name for name, user in pod.settings("runAsUser").items() if user == 0]
    if not names or pod.has_user_namespace:
        return None
    return Violation("runAsUser=0", f"{setters(names)} must not set runAsUser=0")


def seccomp(pod: Pod) -> Violation | None:
    if pod.is_windows:
        return None
    if (violation := baseline.seccomp(pod)) or not (silent := pod.without("seccompProfile")):
        return violation
    wanted = 'securityContext.seccompProfile.type to "RuntimeDefault" or "Localhost"'
    return Violation("seccompProfile", f"pod or {setters(silent)} must set {wanted}")
