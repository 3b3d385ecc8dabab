"""The cases of Kubescape's CEL admission library get the verdicts that its authors expect.

`KUBESCAPE_LIBRARY` names a checkout of github.com/kubescape/cel-admission-library.
"""

import contextlib
import json
import os
from pathlib import Path
from typing import Any

import pytest
import yaml

from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import Api

LIBRARY = Path(os.environ.get("KUBESCAPE_LIBRARY", ""))
CASES = sorted(LIBRARY.glob("controls/*/tests.json"))

pytestmark = [
    pytest.mark.release,
    pytest.mark.whole_api,
    pytest.mark.timeout(600),
    pytest.mark.skipif(not LIBRARY.name, reason="$KUBESCAPE_LIBRARY is not set"),
]


def load(path: Path, *changes: str) -> Object:
    """Read a manifest, and apply changes such as `spec.containers.[0].image=nginx`."""
    obj = yaml.load(path.read_text(), getattr(yaml, "CSafeLoader", yaml.SafeLoader))
    for change in changes:
        field, _, value = change.partition("=")
        with contextlib.suppress(ValueError):
            value = json.loads(value)
        obj = with_value(obj, field.split("."), value)
    return obj


def with_value(parent: Any, steps: list[str], value: Any) -> Any:
    if not steps:
        return value
    if not steps[0].startswith("["):
        return {
            **(parent or {}),
            steps[0]: with_value((parent or {}).get(steps[0]), steps[1:], value),
        }
    index, items = int(steps[0][1:-1]), list(parent or ())
    items += [None] * (index + 1 - len(items))
    items[index] = with_value(items[index], steps[1:], value)
    return items


def url(api: Api, obj: Object, name: str = "") -> str:
    kind = api.core.catalogue.find_kind(obj["apiVersion"], obj["kind"]).kind
    return kind.path(obj["metadata"].get("namespace") or "default", name)


async def verdict(api: Api, name: str, case: Object) -> str:
    """Return `pass`, `warn` or `fail` as the library's own script does, or else the error."""
    resources, named = LIBRARY / "test-resources", f"metadata.name={name}"
    params = load(
        resources / case.get("param_template", "default-control-configuration.yaml"), named
    )
    binding = load(
        resources / case.get("binding_template", "policy-binding.yaml"),
        *(named, f"spec.policyName={name}", f"spec.paramRef.name={name}"),
    )
    for each in (params, binding):
        await api.create(url(api, each), each)
    obj = load(resources / case["template"], *case.get("field_change_list", ()))
    reply = await api.post(f"{url(api, obj)}?dryRun=All", obj)
    for each in (params, binding):
        await api.delete(url(api, each, name))
    if reply.status != 201:
        return "fail" if name in reply.json["message"] else reply.json["message"]
    return "warn" if name in reply.headers.get("Warning", "") else "pass"


async def test_every_case_gets_its_verdict(api: Api) -> None:
    definition = load(LIBRARY / "configuration" / "policy-configuration-definition.yaml")
    watch = await api.watch(url(api, definition))
    await api.create(url(api, definition), definition)
    await api.create("/api/v1/namespaces", {"metadata": {"name": "test-namespace"}})
    await watch.events(2)  # The second one establishes it.
    wrong, count = [], 0
    for path in CASES:
        policy = load(path.with_name("policy.yaml"))
        await api.create(url(api, policy), policy)
        for case in json.loads(path.read_text()):
            found, count = await verdict(api, policy["metadata"]["name"], case), count + 1
            if found != case["expected"]:
                wrong.append(f"{path.parent.name}: {case['name']}: {found}")
    assert not wrong, "\n".join(wrong)
    assert count >= 628
