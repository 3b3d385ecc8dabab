"""Translates the patches for kubeadm and containerd in a kind configuration. Pure."""

import re
import tomllib
from collections.abc import Iterator, Sequence
from typing import Any

from podling.admin.kind.plan import Node, Plan, expect, text
from podling.kube.encoding import config_files

Leaf = tuple[tuple[str, ...], Any]

HARMLESS = re.compile(
    r"\w+\.(apiVersion|kind|metadata\..*)"
    r"|.*[eE]xtraArgs\.(v|vmodule|unsafe-no-fsync|fail-swap-on)"
    r"|ClusterConfiguration\.etcd\.local\.dataDir"
    r"|KubeletConfiguration\.(syncFrequency|failSwapOn|memorySwap\..*|serializeImagePulls)"
)
"""Settings that only affect logging, speed or swap."""
HARMLESS_TO_CONTAINERD = ("config_path", "snapshotter", "discard_unpacked_layers", "SystemdCgroup")


def kubeadm(plan: Plan, owner: dict[str, Any], nodes: Sequence[Node]) -> None:
    """Apply the patches of `owner`, which is the whole file or one node, to `nodes`."""
    for path, value in _kubeadm_leaves(owner):
        # kubeadm initializes the first control plane, and the other nodes join it.
        first = next(node for node in plan.nodes if node.role == "control-plane")
        chosen = [node for node in nodes if (node is first) == (path[0] == "InitConfiguration")]
        is_applied = _of_cluster(plan, path, value) or _of_nodes(chosen, path, value)
        if not is_applied and not HARMLESS.fullmatch(".".join(path)):
            plan.refused.append(f"kubeadmConfigPatches: {'.'.join(path)}")


def _kubeadm_leaves(owner: dict[str, Any]) -> Iterator[Leaf]:
    key = "kubeadmConfigPatches"
    for source in expect(owner.get(key), list, key):
        patch = expect(config_files.parse(expect(source, str, f"each of {key}")), dict, "a patch")
        yield from _leaves((str(patch.get("kind")),), patch)
    key = "kubeadmConfigPatchesJSON6902"
    for entry in expect(owner.get(key), list, key):
        source = expect(expect(entry, dict, f"each of {key}").get("patch"), str, "patch")
        for step in expect(config_files.parse(source), list, "a JSON patch"):
            parts = str(expect(step, dict, "each step of a JSON patch").get("path")).split("/")[1:]
            value = step.get("value")
            if step.get("op") not in ("add", "replace"):
                raise ValueError(f"{key}: the operation {step.get('op')} is not supported")
            if parts[-1:] == ["-"]:
                parts, value = parts[:-1], [value]
            yield from _leaves((str(entry.get("kind")), *parts), value)


def _leaves(path: tuple[str, ...], value: Any) -> Iterator[Leaf]:
    if isinstance(value, list) and path and path[-1].endswith("xtraArgs"):  # kubeadm's v1beta4
        listed = [expect(each, dict, f"each of {path[-1]}") for each in value]
        value = {each.get("name"): each.get("value") for each in listed}
    if isinstance(value, dict):
        for key, inner in value.items():
            yield from _leaves((*path, str(key)), inner)
    elif value is not None:
        yield path, value


def _of_cluster(plan: Plan, path: tuple[str, ...], value: Any) -> bool:
    match path:
        case ("ClusterConfiguration", "apiServer", "certSANs"):
            plan.add("tls_san", *map(text, expect(value, list, "certSANs")))
        case ("ClusterConfiguration", "apiServer", "extraArgs", flag) if flag in (
            "enable-admission-plugins",
            "disable-admission-plugins",
        ):
            plan.add(flag.replace("-", "_"), *text(value).replace(" ", "").split(","))
        case (*_, "extraArgs" | "kubeletExtraArgs", "feature-gates"):
            plan.gates |= _pairs(value)
        case (_, "featureGates", gate):
            plan.gates[gate] = text(value)
        case ("KubeletConfiguration", "maxPods") | (*_, "kubeletExtraArgs", "max-pods"):
            if not text(value).isdecimal() or not 0 < int(value) <= 1000:
                raise ValueError(f"{path[-1]} must be between 1 and 1000")
            plan.settings["max_pods"] = int(value)
        case _:
            return False
    return True


def _of_nodes(nodes: Sequence[Node], path: tuple[str, ...], value: Any) -> bool:
    match path[1:]:
        case ("nodeRegistration", "kubeletExtraArgs", "node-labels"):
            for node in nodes:
                node.labels |= _pairs(value)
        case ("nodeRegistration", "taints"):
            for node in nodes:
                node.taints = [
                    expect(one, dict, "a taint") for one in expect(value, list, "taints")
                ]
        case _:
            return False
    return True


def _pairs(value: Any) -> dict[str, str]:
    parts = (each.strip().partition("=") for each in text(value).split(","))
    return {key: inner for key, _, inner in parts if key}


def containerd(plan: Plan, patches: list[Any]) -> None:
    """Take the registry mirrors and the insecure registries from TOML patches."""
    for source in patches:
        for path, value in _leaves((), tomllib.loads(expect(source, str, "a containerd patch"))):
            match path:
                case (*_, "registry", "mirrors", registry, "endpoint"):
                    urls = [
                        text(url).removesuffix("/v2") for url in expect(value, list, "endpoint")
                    ]
                    plan.add("registry_mirror", *(f"{registry}={url}" for url in urls))
                case (*_, "registry", "configs", host, "tls", "insecure_skip_verify"):
                    plan.add("insecure_registry", host if value is True else "")
                case _ if path != ("version",) and path[-1] not in HARMLESS_TO_CONTAINERD:
                    plan.refused.append(f"containerdConfigPatches: {'.'.join(path)}")
