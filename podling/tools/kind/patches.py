"""Finds the settings that the kubeadm patches of a kind configuration give to a node. Pure."""

from collections.abc import Iterator
from typing import Any

from podling.tools.kind.plan import Node, Plan, documents, expect, text

Leaves = dict[tuple[str, ...], Any]
"""The values that are not maps, by their paths. A kubeadm path begins with the kind."""

MERGES, STEPS = "kubeadmConfigPatches", "kubeadmConfigPatchesJSON6902"
DEPTH_MAX = 32


def for_node(plan: Plan, node: Node, file: dict[str, Any], entry: dict[str, Any]) -> Leaves:
    """Apply the patches of the whole file, and then those of the node's own `entry`."""
    found: Leaves = {}
    for owner in file, entry:
        for path, value, appends in _changes(plan, owner):
            # kubeadm initializes the first control plane, and the other nodes join it.
            if (path[0] == "JoinConfiguration") != (node is plan.first):
                earlier = found.get(path) if appends else None
                found[path] = earlier + value if isinstance(earlier, list) else value
            elif owner is entry:
                plan.warnings.append(f"as in kind, {node.name} does not read its {path[0]}")
    return {path: value for path, value in found.items() if value is not None}


def _changes(plan: Plan, owner: dict[str, Any]) -> Iterator[tuple[tuple[str, ...], Any, bool]]:
    """Yield each path with its value, and whether that extends a list."""
    for source in expect(owner.get(MERGES), list, MERGES):
        for document in documents(expect(source, str, f"each of {MERGES}")):
            patch = expect(document, dict, "a patch")
            kind = text(patch.pop("kind", None))
            if _matches(plan, kind, text(patch.pop("apiVersion", None))):
                yield from ((*leaf, False) for leaf in leaves((kind,), patch).items())
    for each in expect(owner.get(STEPS), list, STEPS):
        entry = expect(each, dict, f"each of {STEPS}")
        kind, group, version = (text(entry.get(key)) for key in ("kind", "group", "version"))
        if not _matches(plan, kind, f"{group}/{version}" if group else version):
            continue
        steps = next(documents(expect(entry.get("patch"), str, "patch")), None)
        for listed in expect(steps, list, "a JSON patch"):
            step = expect(listed, dict, "each step of a JSON patch")
            if step.get("op") not in ("add", "replace"):
                raise ValueError(f"{STEPS}: use add or replace, not {step.get('op')}")
            path = (kind, *text(step.get("path")).split("/")[1:])
            if appends := path[-1] == "-":
                found = leaves(path[:-1], [step.get("value")])
            else:
                found = leaves(path, step.get("value"))
            yield from ((*leaf, appends) for leaf in found.items())


def _matches(plan: Plan, kind: str, api_version: str) -> bool:
    """Return whether kind would apply a patch. It skips the others silently."""
    beta = 2 if plan.minor < 23 else 3 if plan.minor < 36 else 4
    wanted = {
        "ClusterConfiguration": f"kubeadm.k8s.io/v1beta{beta}",
        "InitConfiguration": f"kubeadm.k8s.io/v1beta{beta}",
        "JoinConfiguration": f"kubeadm.k8s.io/v1beta{beta}",
        "KubeletConfiguration": "kubelet.config.k8s.io/v1beta1",
        "KubeProxyConfiguration": "kubeproxy.config.k8s.io/v1alpha1",
    }.get(kind)
    if wanted is None:
        plan.warnings.append(f'as in kind, a patch with the unknown kind "{kind}" is skipped')
        return False
    if api_version not in ("", wanted):
        plan.warnings.append(
            f"as in kind, the {kind} patch for {api_version} is skipped: Kubernetes "
            f"1.{plan.minor} takes {wanted}, or a patch without a version"
        )
        return False
    return True


def leaves(path: tuple[str, ...], value: Any) -> Leaves:
    """Flatten the value at a path. Raises ValueError."""
    if len(path) > DEPTH_MAX:
        raise ValueError(f"a patch is nested more than {DEPTH_MAX} levels deep")
    if isinstance(value, list) and path and path[-1].endswith("xtraArgs"):  # kubeadm's v1beta4
        flags: dict[str, list[str]] = {}
        for each in value:
            flag = expect(each, dict, f"each of {path[-1]}")
            flags.setdefault(text(flag.get("name")), []).append(text(flag.get("value")))
        value = {name: ",".join(values) for name, values in flags.items()}
    if not isinstance(value, dict):
        return {path: value}
    found: Leaves = {}
    for key, inner in value.items():
        found |= leaves((*path, key), inner)
    return found
