"""Judges a pod by the checks that make up a level at a version."""

from collections.abc import Callable
from functools import cache

from podling.controlplane.apiserver.admission.pod_security import baseline, policy, restricted
from podling.controlplane.apiserver.admission.pod_security.findings import Pod, Violation
from podling.controlplane.apiserver.admission.pod_security.policy import Standard
from podling.kube.objects.meta import Object
from podling.kube.versions import NEWEST

Check = Callable[[Pod], Violation | None]

_BASELINE: tuple[Check, ...] = (
    baseline.app_armor,
    baseline.capabilities,
    baseline.host_namespaces,
    baseline.host_paths,
    baseline.host_ports,
    baseline.probe_hosts,
    baseline.privileged,
    baseline.proc_mount,
    baseline.se_linux,
    baseline.seccomp,
    baseline.sysctls,
    baseline.host_process,
)
_RESTRICTED: tuple[tuple[Check, int, Check | None], ...] = (
    (restricted.privilege_escalation, 8, None),
    (restricted.capabilities, 22, baseline.capabilities),
    (baseline.unmasked_proc, 35, baseline.proc_mount),
    (restricted.volume_types, 0, baseline.host_paths),
    (restricted.non_root, 0, None),
    (restricted.root_user, 23, None),
    (restricted.seccomp, 19, baseline.seccomp),
)
"""Each check, the minor version that introduced it, and the baseline check that it replaces."""


def violations(obj: Object, standard: Standard, latest: int = NEWEST) -> list[Violation]:
    """Return how a valid pod or pod template violates a standard, in upstream's order.

    `latest` is the cluster's minor version, which later versions mean too.
    """
    if standard.level == policy.PRIVILEGED:
        return []
    is_latest = standard.version == policy.LATEST
    pod = Pod(obj, latest if is_latest else min(latest, int(standard.version.partition(".")[2])))
    return [found for check in _checks(standard.level, pod.minor) if (found := check(pod))]


@cache
def _checks(level: str, minor: int) -> tuple[Check, ...]:
    if level == policy.BASELINE:
        return _BASELINE
    added = {check: replaced for check, since, replaced in _RESTRICTED if since <= minor}
    return (*(check for check in _BASELINE if check not in added.values()), *added)
