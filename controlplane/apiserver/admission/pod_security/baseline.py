"""The checks of the level `baseline`, which forbids the known ways to escalate privileges."""

from collections.abc import Collection, Iterator

from podling.controlplane.apiserver.admission.pod_security.findings import (
    Pod,
    Values,
    Violation,
    annotation,
    named,
    plural,
    quoted,
    setters,
    uses,
)
from podling.kube.objects.meta import Object

CAPABILITIES = frozenset({
    "AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD",
    "NET_BIND_SERVICE", "SETFCAP", "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT",
})  # fmt: skip
SYSCTLS = {
    "kernel.shm_rmid_forced": 0,
    "net.ipv4.ip_local_port_range": 0,
    "net.ipv4.ip_unprivileged_port_start": 0,
    "net.ipv4.ping_group_range": 0,
    "net.ipv4.tcp_syncookies": 0,
    "net.ipv4.ip_local_reserved_ports": 27,
    "net.ipv4.tcp_fin_timeout": 29,
    "net.ipv4.tcp_keepalive_intvl": 29,
    "net.ipv4.tcp_keepalive_probes": 29,
    "net.ipv4.tcp_keepalive_time": 29,
    "net.ipv4.tcp_rmem": 32,
    "net.ipv4.tcp_wmem": 32,
    "net.ipv4.tcp_notsent_lowat": 37,
    "net.ipv4.tcp_slow_start_after_idle": 37,
}
"""The allowed sysctls, each with the minor version since which it is allowed."""
SELINUX_TYPES = {
    "": 0, "container_t": 0, "container_init_t": 0, "container_kvm_t": 0, "container_engine_t": 31,
}  # fmt: skip
"""The allowed SELinux types, each with the minor version since which it is allowed."""
CONFINED = "RuntimeDefault", "Localhost"
"""The allowed types of AppArmor and seccomp profiles."""

_APPARMOR_PREFIX = "container.apparmor.security.beta.kubernetes.io/"
_SECCOMP_OF_POD = "seccomp.security.alpha.kubernetes.io/pod"
_SECCOMP_PREFIX = "container.seccomp.security.alpha.kubernetes.io/"


def app_armor(pod: Pod) -> Violation | None:
    types = _unconfined(pod, "appArmorProfile")
    annotations = sorted(
        annotation(key, value)
        for key, value in pod.annotations.items()
        if key.startswith(_APPARMOR_PREFIX)
        and value not in ("", "runtime/default")
        and not value.startswith("localhost/")
    )
    if not (values := [*sorted(set(types.values())), *annotations]):
        return None
    who = [setters(types), plural("annotation", annotations) if annotations else ""]
    return Violation(
        plural("forbidden AppArmor profile", values),
        f"{' and '.join(filter(None, who))} must not set AppArmor profile type to {quoted(values)}",
    )


def capabilities(pod: Pod) -> Violation | None:
    detail = added_capabilities(pod, CAPABILITIES)
    return Violation("non-default capabilities", detail) if detail else None


def added_capabilities(pod: Pod, allowed: Collection[str]) -> str:
    """Describe the capabilities that containers add beyond `allowed`, or return ""."""
    added = {
        name: extra
        for name, wanted in pod.settings("capabilities").items()
        if (extra := set(wanted.get("add") or ()).difference(allowed))
    }
    if not added:
        return ""
    listed = quoted(_all_of(added))
    return f"{setters(added)} must not include {listed} in securityContext.capabilities.add"


def host_namespaces(pod: Pod) -> Violation | None:
    shared = [f"{key}=true" for key in ("hostNetwork", "hostPID", "hostIPC") if pod.spec.get(key)]
    return Violation("host namespaces", ", ".join(shared)) if shared else None


def host_paths(pod: Pod) -> Violation | None:
    volumes = pod.spec.get("volumes") or ()
    names = [each["name"] for each in volumes if each.get("hostPath") is not None]
    return Violation("hostPath volumes", named("volume", names)) if names else None


def host_ports(pod: Pod) -> Violation | None:
    found: Values = {
        name: ports
        for name, container in pod.containers.items()
        if (
            ports := [str(p["hostPort"]) for p in container.get("ports") or () if p.get("hostPort")]
        )
    }
    if not (numbers := _all_of(found)):
        return None
    what = f"{plural('hostPort', numbers)} {', '.join(numbers)}"
    return Violation("hostPort", f"{setters(found)} {uses(found)} {what}")


def probe_hosts(pod: Pod) -> Violation | None:
    if pod.minor < 34:
        return None
    found: Values = {
        name: hosts for name in sorted(pod.containers) if (hosts := [*_hosts(pod.containers[name])])
    }
    if not found:
        return None
    reason = "probe or lifecycle host"
    return Violation(reason, f"{setters(found)} {uses(found)} {named(reason, _all_of(found))}")


def _hosts(container: Object) -> Iterator[str]:
    hooks = container.get("lifecycle") or {}
    handlers = [container.get(key) for key in ("livenessProbe", "readinessProbe", "startupProbe")]
    for handler in filter(None, (*handlers, hooks.get("postStart"), hooks.get("preStop"))):
        for action in ("httpGet", "tcpSocket"):
            if host := (handler.get(action) or {}).get("host"):
                yield host


def privileged(pod: Pod) -> Violation | None:
    if not (names := [name for name, value in pod.settings("privileged").items() if value]):
        return None
    return Violation("privileged", f"{setters(names)} must not set securityContext.privileged=true")


def proc_mount(pod: Pod) -> Violation | None:
    return None if pod.has_user_namespace else unmasked_proc(pod)


def unmasked_proc(pod: Pod) -> Violation | None:
    found = {name: value for name, value in pod.settings("procMount").items() if value != "Default"}
    if not found:
        return None
    values = quoted(sorted(set(found.values())))
    detail = f"{setters(found)} must not set securityContext.procMount to {values}"
    return Violation("procMount", detail)


def se_linux(pod: Pod) -> Violation | None:
    allowed = {name for name, since in SELINUX_TYPES.items() if since <= pod.minor}
    found = {
        name: options
        for name, options in pod.settings("seLinuxOptions").items()
        if options.get("type", "") not in allowed or options.get("user") or options.get("role")
    }
    if not found:
        return None
    types = sorted({options.get("type", "") for options in found.values()} - allowed)
    causes = [named("type", types)] if types else []
    causes += [
        f"{key} may not be set"
        for key in ("user", "role")
        if any(options.get(key) for options in found.values())
    ]
    detail = f"{setters(found)} set forbidden securityContext.seLinuxOptions: {'; '.join(causes)}"
    return Violation("seLinuxOptions", detail)


def seccomp(pod: Pod) -> Violation | None:
    if pod.minor < 19:
        return _seccomp_annotations(pod)
    if not (types := _unconfined(pod, "seccompProfile")):
        return None
    values = quoted(sorted(set(types.values())))
    detail = f"{setters(types)} must not set securityContext.seccompProfile.type to {values}"
    return Violation("seccompProfile", detail)


def _seccomp_annotations(pod: Pod) -> Violation | None:
    keys = {_SECCOMP_OF_POD, *(_SECCOMP_PREFIX + name for name in pod.containers)}
    found = sorted(
        annotation(key, value)
        for key, value in pod.annotations.items()
        if key in keys
        and value not in ("runtime/default", "docker/default")
        and not value.startswith("localhost/")
    )
    detail = f"forbidden {plural('annotation', found)} {', '.join(found)}"
    return Violation("seccompProfile", detail) if found else None


def sysctls(pod: Pod) -> Violation | None:
    wanted = (each["name"] for each in pod.context.get("sysctls") or ())
    names = [name for name in wanted if name not in SYSCTLS or SYSCTLS[name] > pod.minor]
    return Violation("forbidden sysctls", ", ".join(names)) if names else None


def host_process(pod: Pod) -> Violation | None:
    options = pod.settings("windowsOptions")
    if not (names := [name for name, each in options.items() if each.get("hostProcess")]):
        return None
    detail = f"{setters(names)} must not set securityContext.windowsOptions.hostProcess=true"
    return Violation("hostProcess", detail)


def _unconfined(pod: Pod, field: str) -> Values:
    types = {name: profile.get("type", "") for name, profile in pod.settings(field).items()}
    return {name: each for name, each in types.items() if each not in CONFINED}


def _all_of(lists: Values) -> list[str]:
    return sorted({item for items in lists.values() for item in items})
