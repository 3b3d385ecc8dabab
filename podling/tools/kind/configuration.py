"""Turns kind's configuration file and flags into a plan, or refuses them. Pure."""

import re
from collections import Counter
from typing import Any

from podling.cluster.config import host_names, settings, subnets
from podling.cluster.config.published_ports import LOCALHOST, Published
from podling.cluster.errors import LauncherError
from podling.kube.encoding import config_files
from podling.kube.objects import names
from podling.kube.versions import NEWEST, OLDEST
from podling.tools.kind import containerd, features, kubeadm, mounts, patches
from podling.tools.kind.plan import (
    CONTROL_PLANE,
    ROLE,
    SUBNETS,
    WORKER,
    Node,
    Plan,
    boolean,
    documents,
    expect,
    number,
    text,
)

API_VERSION = "kind.x-k8s.io/v1alpha4"
DEFAULT_NAME = "kind"
API_PORT = 6443
NO_BALANCERS = "node.kubernetes.io/exclude-from-external-load-balancers"
EFFECTS = "NoSchedule", "PreferNoSchedule", "NoExecute"
_PATCHES = "kubeadmConfigPatches kubeadmConfigPatchesJSON6902"
FIELDS = {
    "file": "kind apiVersion name nodes networking featureGates runtimeConfig "
    f"containerdConfigPatches containerdConfigPatchesJSON6902 {_PATCHES}",
    "node": f"role image labels extraMounts extraPortMappings {_PATCHES}",
    "networking": "ipFamily apiServerPort apiServerAddress podSubnet serviceSubnet "
    "disableDefaultCNI kubeProxyMode dnsSearch",
    "mount": "containerPath hostPath readOnly selinuxRelabel propagation",
    "mapping": "containerPort hostPort listenAddress protocol",
}
BYTES_MAX = 256 << 10
REMEDY = "Remove them if your tests do not depend on them. Otherwise, those tests need kind itself."


def read(content: bytes | None, name: str = "", image: str = "") -> Plan:
    """Plan the cluster of a file, if any, and of --name and --image. Raises LauncherError."""
    try:
        plan = _plan({} if content is None else _file(content), name, image)
    except ValueError as error:
        raise LauncherError(str(error)) from None
    if plan.refused:
        lines = "".join(f"\n  {each}" for each in dict.fromkeys(plan.refused))
        raise LauncherError(f"Podling cannot honor these settings:{lines}\n{REMEDY}")
    if plan.tuning:
        lines = "".join(f"\n  {each}" for each in dict.fromkeys(plan.tuning))
        plan.warnings.append(f"these settings only tune a component, and have no effect:{lines}")
    return plan


def _file(content: bytes) -> dict[str, Any]:
    if len(content) > BYTES_MAX:
        raise ValueError(f"the configuration is larger than {BYTES_MAX >> 10} KiB")
    # kind reads only the first document.
    file = _part(next(documents(config_files.decode(content)), None), "file", "")
    if (file.get("kind"), file.get("apiVersion")) != ("Cluster", API_VERSION):
        raise ValueError(f"the configuration needs `kind: Cluster` and `apiVersion: {API_VERSION}`")
    return file


def _part(value: Any, part: str, where: str) -> dict[str, Any]:
    found: dict[str, Any] = expect(value, dict, where or "the configuration")
    for key in found:
        if key not in FIELDS[part].split():
            raise ValueError(f"unknown field {f'{where}.' if where else ''}{key}")
    return found


def _plan(file: dict[str, Any], name: str, image: str) -> Plan:
    plan = Plan(name or text(file.get("name") or DEFAULT_NAME))
    listed = enumerate(expect(file.get("nodes"), list, "nodes") or [{}])
    entries = [_part(each, "node", f"nodes[{at}]") for at, each in listed]
    _name_nodes(plan, entries)
    _version(plan, [image or expect(entry.get("image"), str, "image") for entry in entries])
    plan.gates = _texts(file.get("featureGates"), "featureGates")
    plan.apis = _texts(file.get("runtimeConfig"), "runtimeConfig")
    _networking(plan, _part(file.get("networking"), "networking", "networking"))
    if file.get(key := "containerdConfigPatchesJSON6902"):
        plan.refuse(key, f"write them as {containerd.KEY}")
    containerd.apply(plan, file.get(containerd.KEY))
    for at, (node, entry) in enumerate(zip(plan.nodes, entries, strict=True)):
        where = f"nodes[{at}].extraMounts"
        for each in expect(entry.get("extraMounts"), list, where):
            mounts.apply(plan, node, _part(each, "mount", where), where)
        kubeadm.apply(plan, node, patches.for_node(plan, node, file, entry))
        _node(plan, node, entry, f"nodes[{at}]")
    if len(plan.nodes) == 1:
        plan.nodes[0].labels.pop(NO_BALANCERS)
        plan.nodes[0].taints = [each for each in plan.nodes[0].taints if each["key"] != ROLE]
    plan.settings["system_reserved"] = kubeadm.reservations(plan)
    features.apply(plan)
    _check_settings(plan)
    return plan


def _texts(value: Any, where: str) -> dict[str, str]:
    return {key: text(inner) for key, inner in expect(value, dict, where).items()}


def _check_settings(plan: Plan) -> None:
    """Refuse wrong values by their names in the file, not by the flags of `podling up`."""
    fields = {setting: field for field, setting in reversed(kubeadm.TEXTS.items())}
    fields |= dict.fromkeys(("registry_mirror", "insecure_registry"), containerd.KEY)
    fields |= {"tls_san": "certSANs", "system_reserved": "systemReserved or kubeReserved"}
    for setting, field in fields.items():
        if not (value := plan.settings.get(setting)):
            continue
        try:
            if setting in SUBNETS:  # Whether they can be used depends on the machine.
                subnets.ipv4(value)
            elif check := settings.ALL[setting].check:
                check(value)
        except ValueError as error:
            plan.refuse(field, str(error).removeprefix("--"))


def _name_nodes(plan: Plan, entries: list[dict[str, Any]]) -> None:
    counts = Counter[str]()
    for entry in entries:
        if (role := entry.get("role") or CONTROL_PLANE) not in (CONTROL_PLANE, WORKER):
            raise ValueError(f'"{role}" is not a valid node role')
        counts[role] += 1
        node = Node(f"{plan.name}-{role}{counts[role] if counts[role] > 1 else ''}", role)
        if role == CONTROL_PLANE:
            node.labels = {ROLE: "", NO_BALANCERS: ""}
            node.taints = [{"key": ROLE, "effect": "NoSchedule"}]
        plan.nodes.append(node)
    if not 1 <= counts[CONTROL_PLANE] <= 9 or len(entries) > 64:
        raise ValueError("a cluster needs 1 to 9 control-plane nodes, and has at most 64 nodes")
    if not re.fullmatch(r"[a-z0-9.-]+", plan.name):
        raise ValueError(f"'{plan.name}' is not a valid cluster name: it must match `[a-z0-9.-]+`")
    joined = ",".join(node.name for node in plan.nodes)
    host_names.nodes(joined)
    plan.settings |= {"replicas": counts[CONTROL_PLANE], "node_names": joined}


def _networking(plan: Plan, networking: dict[str, Any]) -> None:
    if (family := networking.get("ipFamily") or "ipv4") != "ipv4":
        plan.refuse(f"networking.ipFamily: {family}", "Podling has only IPv4")
    if boolean(networking.get("disableDefaultCNI"), "disableDefaultCNI"):
        why = "nodes run no CNI plugin; their own network enforces NetworkPolicies"
        plan.refuse("networking.disableDefaultCNI: true", why)
    if (mode := networking.get("kubeProxyMode")) in ("iptables", "ipvs", "nftables"):
        plan.tuning.append("networking.kubeProxyMode")
    elif mode:
        plan.refuse(f"networking.kubeProxyMode: {mode}", "nodes always run their own proxy")
    if networking.get("dnsSearch"):
        plan.refuse("networking.dnsSearch", "give the domains in the dnsConfig of pods")
    for key in "podSubnet", "serviceSubnet":
        if networking.get(key):
            plan.settings[kubeadm.TEXTS[f"networking.{key}"]] = text(networking[key])
    port = number(networking.get("apiServerPort"), "apiServerPort")
    if port or networking.get("apiServerAddress"):
        _publish_api(plan, _address(plan, networking.get("apiServerAddress")), port)


def _publish_api(plan: Plan, address: str, port: int) -> None:
    plan.ports.append(Published(address, 0 if port == -1 else port))
    plan.add("tls_san", address)


def _address(plan: Plan, given: Any) -> str:
    if given in ("0.0.0.0", "::"):
        plan.warnings.append(
            f"listening at {LOCALHOST} instead of {given}; for other machines, name one address"
        )
        return LOCALHOST
    return expect(given, str, "an address") or LOCALHOST


def _node(plan: Plan, node: Node, entry: dict[str, Any], where: str) -> None:
    node.labels |= _texts(entry.get("labels"), f"{where}.labels")
    marks = [*node.labels.items(), *((t.get("key"), t.get("value", "")) for t in node.taints)]
    for key, value in marks:
        if errors := names.qualified_name_errors(text(key)) + names.label_value_errors(text(value)):
            raise ValueError(f"{where}: {key}={value}: {errors[0]}")
    if any(not each.get("key") or each.get("effect") not in EFFECTS for each in node.taints):
        raise ValueError(f"{where}: a taint needs a key, and one of {', '.join(EFFECTS)}")
    for each in expect(entry.get("extraPortMappings"), list, f"{where}.extraPortMappings"):
        _mapping(plan, node, _part(each, "mapping", f"{where}.extraPortMappings"))


def _mapping(plan: Plan, node: Node, mapping: dict[str, Any]) -> None:
    inner, outer = (number(mapping.get(key), key) for key in ("containerPort", "hostPort"))
    protocol = text(mapping.get("protocol") or "TCP").upper()
    address = _address(plan, mapping.get("listenAddress"))
    if protocol not in ("TCP", "UDP"):
        plan.refuse(f"extraPortMappings: protocol {protocol}", "use TCP or UDP")
    elif (node.role, inner, protocol) == (CONTROL_PLANE, API_PORT, "TCP"):
        _publish_api(plan, address, outer)
    else:
        plan.ports.append(
            Published(address, 0 if outer == -1 else outer, node.name, inner, protocol)
        )


def _version(plan: Plan, images: list[str]) -> None:
    """Select the version of the first control plane, or else of any node that names an image."""
    ranked = sorted(zip(plan.nodes, images, strict=True), key=lambda each: each[0].role)
    chosen = list(dict.fromkeys(image for _, image in ranked if image))
    if not chosen:
        return
    match = re.fullmatch(r"[^@]+:v?(1\.(\d+)(?:\.\d+)?)(?:[-_][\w.-]*)?(?:@.+)?", chosen[0])
    if match is None:
        plan.refuse(f"the image {chosen[0]}", f"it needs a tag such as v1.{NEWEST}.0")
        return
    version, minor = match[1], int(match[2])
    if minor > NEWEST:
        plan.refuse(f"the image {chosen[0]}", f"the newest version is 1.{NEWEST}")
        return
    plan.minor = minor
    if minor < OLDEST:
        version = f"1.{OLDEST}"
        plan.warnings.append(f"running Kubernetes {version}, the oldest there is, for {chosen[0]}")
    if len(chosen) > 1:
        plan.warnings.append(f"the nodes have different images, but all run Kubernetes {version}")
    plan.settings["kubernetes_version"] = version
