"""Translates kubeadm's settings into Podling's. Pure."""

from pathlib import Path
from typing import Any

from podling.cluster.config import user_flags
from podling.node import host_paths
from podling.node.host_paths import Mount
from podling.tools.kind import ineffective
from podling.tools.kind.patches import Leaves
from podling.tools.kind.plan import Node, Plan, boolean, expect, number, text

CLUSTER = "ClusterConfiguration"
PODS_MAX = 1000
TEXTS = {
    "apiServer.extraArgs.enable-admission-plugins": "enable_admission_plugins",
    "apiServer.extraArgs.disable-admission-plugins": "disable_admission_plugins",
    "apiServer.extraArgs.service-account-issuer": "service_account_issuer",
    "apiServer.extraArgs.service-account-jwks-uri": "service_account_jwks_uri",
    "apiServer.extraArgs.api-audiences": "api_audiences",
    "apiServer.extraArgs.service-account-api-audiences": "api_audiences",
    "apiServer.extraArgs.service-account-max-token-expiration": (
        "service_account_max_token_expiration"
    ),
    "apiServer.extraArgs.service-node-port-range": "service_node_port_range",
    "controllerManager.extraArgs.controllers": "controllers",
    "networking.podSubnet": "pod_subnet",
    "networking.serviceSubnet": "service_subnet",
    "networking.dnsDomain": "cluster_domain",
}
"""The fields of a ClusterConfiguration whose values are those of a setting."""
FILES = {
    "apiServer.extraArgs.admission-control-config-file": "admission_control_config_file",
    "apiServer.extraArgs.audit-policy-file": "audit_policy_file",
    "apiServer.extraArgs.audit-webhook-config-file": "audit_webhook_config_file",
    "apiServer.extraArgs.audit-log-path": "audit_log_path",
    "apiServer.extraArgs.encryption-provider-config": "encryption_provider_config",
    "apiServer.extraArgs.oidc-ca-file": "oidc_ca_file",
    "apiServer.extraArgs.token-auth-file": "token_auth_file",
    "scheduler.extraArgs.config": "scheduler_config",
}
"""The fields that name a file in the pod of their component."""
OIDC = {f"apiServer.extraArgs.{flag.key}": flag for flag in user_flags.OIDC_FLAGS}


def apply(plan: Plan, node: Node, leaves: Leaves) -> None:
    """Honor, note or refuse each setting. The node's mounts must be known."""
    for path, value in leaves.items():
        name = ".".join(path)
        field = name.removeprefix(f"{CLUSTER}.")
        if field in FILES:
            _file(plan, field, text(value), leaves.get((*path[:2], "extraVolumes")))
        elif field in TEXTS:
            plan.settings[TEXTS[field]] = text(value).replace(" ", "")
        elif flag := OIDC.get(field):
            plan.settings[flag.name] = text(value).split(",") if flag.repeatable else text(value)
        elif not _of_cluster(plan, path, value) and not _of_node(node, path, value):
            _not_honored(plan, name, value)


def reservations(plan: Plan) -> str:
    """Return the setting `system_reserved`, once all nodes' settings are applied."""
    return ",".join(
        f"{node.name}:{resource}={amount}"
        for node in plan.nodes
        for amounts in (plan.reserved | node.reserved).values()
        for resource, amount in amounts.items()
    )


def _not_honored(plan: Plan, name: str, value: Any) -> None:
    if ineffective.ALREADY_SO.fullmatch(f"{name}={text(value)}"):
        return
    notes = (note for names, note in ineffective.NOTED.items() if names.fullmatch(name))
    if note := next(notes, None):
        plan.warnings.append(f"{name} has no effect: {note}")
    elif ineffective.TUNING.fullmatch(name):
        plan.tuning.append(name)
    else:
        plan.refuse(f"kubeadmConfigPatches: {name}", "Podling has no such setting")


def _file(plan: Plan, field: str, path: str, volumes: Any) -> None:
    """Follow a path from the component's pod to its node, and from there to the machine."""
    listed = (expect(each, dict, "a volume") for each in expect(volumes, list, "extraVolumes"))
    in_pod = [
        Mount(host_paths.normalized(text(each.get("mountPath"))), Path(text(each.get("hostPath"))))
        for each in listed
    ]
    volume = host_paths.covering(path, in_pod)
    on_node = volume.translate(path) if volume else path
    if mount := host_paths.covering(on_node, plan.first.mounts):
        plan.settings[FILES[field]] = mount.translate(on_node)
    elif FILES[field] == "audit_log_path":
        plan.warnings.append(
            f"the audit log is not at {path}, which none of extraMounts contains, but among the "
            "files of `kind export logs`"
        )
    else:
        plan.refuse(f"{field}: {path}", f"add that file to the extraMounts of {plan.first.name}")


def _of_cluster(plan: Plan, path: tuple[str, ...], value: Any) -> bool:
    match path:
        case (_, "apiServer", "certSANs"):
            plan.add("tls_san", *map(text, expect(value, list, "certSANs")))
        case (_, "apiServer", "extraArgs", "anonymous-auth"):
            plan.settings["anonymous_auth"] = boolean(value, path[-1])
        case (_, "apiServer", "extraArgs", "runtime-config"):
            plan.apis |= _pairs(value)
        case (*_, "extraArgs" | "kubeletExtraArgs", "feature-gates"):
            plan.gates |= _pairs(value)
        case (_, "featureGates", gate):
            plan.gates[gate] = text(value)
        case _:
            return _of_all_kubelets(plan, path, value)
    return True


def _of_all_kubelets(plan: Plan, path: tuple[str, ...], value: Any) -> bool:
    match path:
        case ("KubeletConfiguration", "systemReserved" | "kubeReserved" as field, resource):
            flag = field.replace("Reserved", "-reserved")
            plan.reserved.setdefault(flag, {})[resource] = text(value)
        case ("KubeletConfiguration", "clusterDomain"):
            plan.settings["cluster_domain"] = text(value)
        case ("KubeletConfiguration", "maxPods") | (*_, "kubeletExtraArgs", "max-pods"):
            if (wanted := number(value, path[-1])) < 1:
                raise ValueError(f"{path[-1]} must be at least 1")
            if wanted > PODS_MAX:
                plan.warnings.append(f"a node runs at most {PODS_MAX} pods, not {wanted}")
            plan.settings["max_pods"] = min(wanted, PODS_MAX)
        case ("KubeletConfiguration", "allowedUnsafeSysctls"):
            plan.add("allowed_unsafe_sysctls", *map(text, expect(value, list, path[-1])))
        case (*_, "kubeletExtraArgs", "allowed-unsafe-sysctls"):
            plan.add("allowed_unsafe_sysctls", *text(value).split(","))
        case _:
            return False
    return True


def _of_node(node: Node, path: tuple[str, ...], value: Any) -> bool:
    match path[1:]:
        case ("nodeRegistration", "kubeletExtraArgs", "node-labels"):
            node.labels |= _pairs(value)
        case ("nodeRegistration", "kubeletExtraArgs", "system-reserved" | "kube-reserved" as flag):
            node.reserved[flag] = _pairs(value)
        case ("nodeRegistration", "taints"):
            node.taints = [expect(each, dict, "a taint") for each in expect(value, list, "taints")]
        case ("nodeRegistration", "kubeletExtraArgs", "register-with-taints"):
            node.taints = [_taint(each) for each in text(value).split(",") if each]
        case _:
            return False
    return True


def _taint(given: str) -> dict[str, str]:
    pair, _, effect = given.strip().partition(":")
    key, _, value = pair.partition("=")
    return {"key": key, "value": value, "effect": effect}


def _pairs(value: Any) -> dict[str, str]:
    parts = (each.partition("=") for each in text(value).split(","))
    return {key.strip(): inner.strip() for key, _, inner in parts if key.strip()}
