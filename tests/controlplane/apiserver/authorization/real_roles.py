"""What the default roles and bindings of a real kube-apiserver grant, as recorded from one.

To record it again, set $KUBERNETES_PROGRAMS, and run this module with `python -m`.
"""

import asyncio
import itertools
from collections import defaultdict
from pathlib import Path

RECORD = Path(__file__).with_name("real_roles_1.34.txt")
KINDS = ("ClusterRole", "Role", "ClusterRoleBinding", "RoleBinding")


def grants(obj):
    """Yield a role with each resource and verb, or a binding with its role and each subject."""
    name = _joined(obj["kind"], obj["metadata"].get("namespace"), obj["metadata"]["name"])
    for label, value in obj["metadata"]["labels"].items():
        if "aggregate-to" in label:
            yield name, label, value
    for each in obj.get("subjects") or ():
        role = _joined(obj["roleRef"]["kind"], obj["roleRef"]["name"])
        yield name, role, _joined(each["kind"], each.get("namespace"), each["name"])
    for rule in obj.get("rules") or ():
        parts = (rule.get(key, [""]) for key in ("apiGroups", "resources", "resourceNames"))
        targets = rule.get("nonResourceURLs") or map(":".join, itertools.product(*parts))
        yield from itertools.product([name], targets, rule["verbs"])


def parse(text):
    """Read lines of an object's name, each followed by indented lines of a target and its verbs."""
    found = set()
    for line in filter(str.strip, text.splitlines()):
        first, *verbs = line.split()
        if not verbs:
            name = first
        found.update((name, first, verb) for verb in verbs)
    return found


def show(found):
    objects = defaultdict(lambda: defaultdict(list))
    for name, target, verb in sorted(found):
        objects[name][target].append(verb)
    lines = []
    for name, targets in objects.items():
        lines += [name, *(f"  {target} {' '.join(verbs)}" for target, verbs in targets.items())]
    return "".join(f"{line}\n" for line in lines)


def _joined(*parts):
    return "/".join(filter(None, parts))


async def _ask_real_server():
    from tests.twin import sides

    found = set()
    with sides.real_cluster(False) as kubeconfig:
        async with sides.connected(kubeconfig) as real:
            for kind in KINDS:
                path = f"/apis/rbac.authorization.k8s.io/v1/{kind.lower()}s"
                for obj in (await real.must("GET", path))["items"]:
                    found.update(grants(obj | {"kind": kind}))
    return found


if __name__ == "__main__":
    RECORD.write_text(show(asyncio.run(_ask_real_server())))
