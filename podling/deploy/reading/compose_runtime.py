"""Reads the keys of a service that say how its container is run. Pure.

Every function raises ValueError.
"""

import math
import re
from collections.abc import Callable, Mapping
from typing import Any, Final

from podling.deploy import model
from podling.deploy.model import Service
from podling.deploy.reading import compose_values as values

Reader = Callable[[Service, Any], None]
_SAFE_SYSCTLS: Final = re.compile(
    r"kernel\.shm_rmid_forced|net\.ipv4\.(ip_local_port_range|ip_local_reserved_ports|ping_group_range"
    r"|ip_unprivileged_port_start|tcp_(syncookies|keepalive_\w+|fin_timeout|rmem|wmem))"
)


def _sets(name: str, read: Callable[[Any], object]) -> Reader:
    return lambda service, value: setattr(service, name, read(value))


def _switch(fields: Callable[[Service], dict[str, Any]], name: str) -> Reader:
    def read(service: Service, value: Any) -> None:
        if values.flag(value):
            fields(service)[name] = True

    return read


def _only(*allowed: str, remedy: str) -> Reader:
    def read(_: Service, value: Any) -> None:
        if values.text(value).lower() not in allowed:
            raise ValueError(
                f"it needs the host's privileges or network, which services do not get; {remedy}"
            )

    return read


def stop_signal(service: Service, value: Any) -> None:
    name = values.text(value).upper().removeprefix("SIG")
    if not re.fullmatch(r"HUP|INT|QUIT|ABRT|KILL|USR[12]|TERM|WINCH|PWR|RTMIN\+[1-9]", name):
        raise ValueError(f"{value!r} is not the name of a stop signal, such as SIGINT")
    service.stop_signal = f"SIG{name}"


def _restart(service: Service, value: Any) -> None:
    policies = r"always|unless-stopped|no|false|on-failure(:\d+)?"
    if not re.fullmatch(policies, values.text(value)):
        raise ValueError("expected always, unless-stopped, on-failure or no")
    service.may_complete = value not in ("always", "unless-stopped")


def _deploy(service: Service, value: Any) -> None:
    keys = "replicas", "resources", "mode", "restart_policy", "update_config", "rollback_config"
    given = values.mapping(value, (*keys, "labels"))
    if given.get("mode", "replicated") != "replicated":
        raise ValueError("`mode` is not supported; remove it, and give `replicas`")
    if "replicas" in given:
        service.replicas = values.number(given["replicas"])
    if "restart_policy" in given:
        service.may_complete = (
            values.mapping(given["restart_policy"]).get("condition", "any") != "any"
        )
    service.order = values.text(values.mapping(given.get("update_config")).get("order", ""))
    if service.order not in ("", model.START_FIRST, model.STOP_FIRST):
        raise ValueError("`order` must be start-first or stop-first")
    resources = values.mapping(given.get("resources"), ("limits", "reservations"))
    limits = values.mapping(resources.get("limits"), ("cpus", "memory", "pids"))
    if "pids" in limits:
        _pids_limit(service, limits["pids"])
    _resources(service, "limits", {key: it for key, it in limits.items() if key != "pids"})
    _resources(service, "requests", resources.get("reservations"))


def _resources(service: Service, kind: str, value: Any) -> None:
    for key, each in values.mapping(value, ("cpus", "memory")).items():
        if key == "cpus":
            name, amount = "cpu", values.cores(each)
        else:
            name, amount = "memory", values.size(each)
        if amount not in ("0", "0m"):  # Zero means no limit.
            service.resources.setdefault(kind, {})[name] = amount
            # Without a request, Kubernetes would reserve as much as the limit.
            service.resources.setdefault("requests", {}).setdefault(name, "0")


def _pids_limit(service: Service, value: Any) -> None:
    service.limits_pids = value != "-1" and values.number(value) > 0


def _tmpfs(service: Service, value: Any) -> None:
    for each in values.several(value):
        path, _, options = values.text(each).partition(":")
        size = re.search(r"\bsize=(\w+)", options)
        service.memory_mounts[values.absolute(path)] = values.size(size[1]) if size else ""


def _shm_size(service: Service, value: Any) -> None:
    service.memory_mounts["/dev/shm"] = values.size(value)


def _ulimits(service: Service, value: Any) -> None:
    service.ulimits = {name: values.ulimit(each) for name, each in values.mapping(value).items()}


def _capabilities(how: str) -> Reader:
    def read(service: Service, value: Any) -> None:
        names = [values.text(each).upper().removeprefix("CAP_") for each in values.items(value)]
        if names:
            service.security.setdefault("capabilities", {})[how] = names

    return read


def _security_options(service: Service, value: Any) -> None:
    for each in values.items(value):
        match re.split("[:=]", values.text(each), maxsplit=1):
            case ["no-new-privileges", *given]:
                service.security["allowPrivilegeEscalation"] = not values.flag(
                    "".join(given) or "y"
                )
            case ["seccomp" | "apparmor", "unconfined"] | ["label", _]:
                pass  # A pod has no such profile unless it asks for one.
            case _:
                raise ValueError(f"{each!r} is not supported; remove it")


def _sysctls(service: Service, value: Any) -> None:
    given = values.assignments(value)
    if unsafe := [each for each in given if not _SAFE_SYSCTLS.fullmatch(each)]:
        raise ValueError(f"Kubernetes does not let a pod set {unsafe[0]}; remove it")
    listed = [{"name": name, "value": values.text(each)} for name, each in given.items()]
    service.pod.setdefault("securityContext", {})["sysctls"] = listed


def _groups(service: Service, value: Any) -> None:
    groups = [*map(values.number, values.items(value))]
    service.pod.setdefault("securityContext", {})["supplementalGroups"] = groups


def _extra_hosts(service: Service, value: Any) -> None:
    if isinstance(value, list):
        pairs = [re.split("[=:]", values.text(each), maxsplit=1) for each in value]
        value = {name: "".join(address) for name, *address in pairs}
    for name, address in values.mapping(value).items():
        if address == "host-gateway":
            raise ValueError(
                "`host-gateway` needs the host, but a pod may run on any node; give that "
                "machine's address"
            )
        entry = {"ip": values.text(address).strip("[]"), "hostnames": [name]}
        service.pod.setdefault("hostAliases", []).append(entry)


def _hostname(service: Service, value: Any) -> None:
    service.aliases.append(values.text(value))
    service.pod["hostname"] = model.as_name(value.partition(".")[0])


def _extension(service: Service, value: Any) -> None:
    given = values.mapping(value, ("schedule", "domains", "standby", "build"))
    if "build" in given and not service.recipe.is_own_code:
        raise ValueError("a build step needs code; add `build: .` to the service")
    service.declines_standby = not values.flag(given.get("standby", "true"))
    service.schedule = values.text(given.get("schedule", ""))
    service.domains = [*map(values.text, values.items(given.get("domains", [])))]


READERS: Final[Mapping[str, Reader]] = {
    "healthcheck": _sets("healthcheck", values.healthcheck),
    "restart": _restart,
    "user": _sets("user", values.user),
    "working_dir": _sets("working_dir", values.absolute),
    "init": _sets("init", values.flag),
    "stop_signal": stop_signal,
    "stop_grace_period": _sets("grace_seconds", lambda it: math.ceil(values.seconds(it))),
    "scale": _sets("replicas", values.number),
    "cpus": lambda service, value: _resources(service, "limits", {"cpus": value}),
    "mem_limit": lambda service, value: _resources(service, "limits", {"memory": value}),
    "mem_reservation": lambda service, value: _resources(service, "requests", {"memory": value}),
    "pids_limit": _pids_limit,
    "deploy": _deploy,
    "read_only": _switch(lambda service: service.security, "readOnlyRootFilesystem"),
    "tty": _switch(lambda service: service.container, "tty"),
    "stdin_open": _switch(lambda service: service.container, "stdin"),
    "tmpfs": _tmpfs,
    "shm_size": _shm_size,
    "ulimits": _ulimits,
    "cap_add": _capabilities("add"),
    "cap_drop": _capabilities("drop"),
    "security_opt": _security_options,
    "sysctls": _sysctls,
    "group_add": _groups,
    "extra_hosts": _extra_hosts,
    "hostname": _hostname,
    "container_name": lambda service, value: service.aliases.append(values.text(value)),
    "privileged": _only("false", "no", remedy="remove it"),
    "network_mode": _only(
        "bridge", "default", remedy="remove it, and call services by their names"
    ),
    "x-podling": _extension,
}
