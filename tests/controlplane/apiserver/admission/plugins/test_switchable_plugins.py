"""TaintNodesByCondition, AlwaysPullImages and OwnerReferencesPermissionEnforcement."""

from collections.abc import AsyncIterator
from dataclasses import replace
from typing import Any

import pytest

from podling.controlplane.apiserver.admission.configuration import OFF_BY_DEFAULT
from podling.controlplane.apiserver.users import AUTHENTICATED, User
from tests.controlplane.apiserver.api import (
    ADMIN,
    CONFIG,
    CONFIG_MAPS,
    PODS,
    Api,
    config_map,
    running_api,
)
from tests.manifests import pod

RBAC = "/apis/rbac.authorization.k8s.io/v1/namespaces/default"
NEVER = [{"name": "main", "image": "a:1", "imagePullPolicy": "Never"}]
OWNER = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web", "uid": "1"}


@pytest.fixture
async def strict() -> AsyncIterator[Api]:
    disabled = frozenset({"ServiceAccount"})
    config = replace(CONFIG, disabled_plugins=disabled, enabled_plugins=OFF_BY_DEFAULT)
    async with running_api(config=config) as api:
        yield api


async def test_a_new_node_gets_the_not_ready_taint_once(strict: Api) -> None:
    own = {"key": "own", "effect": "NoExecute"}
    not_ready = {"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}
    for name, taints in {"a": [own], "b": [own, not_ready]}.items():
        node = {"metadata": {"name": name}, "spec": {"taints": taints}}
        assert (await strict.create("/api/v1/nodes", node))["spec"]["taints"] == [own, not_ready]
    cleared = await strict.patch("/api/v1/nodes/a", {"spec": {"taints": None}})
    assert "taints" not in cleared.json["spec"]


async def test_images_are_always_pulled_only_on_request(api: Api, strict: Api) -> None:
    volumes = [{"name": "v", "image": {"reference": "b:1"}}]
    wanted = pod("a", containers=NEVER, volumes=volumes)
    assert (await api.create(PODS, wanted))["spec"]["containers"][0]["imagePullPolicy"] == "Never"
    await strict.create(PODS, wanted)
    debug = {"spec": {"ephemeralContainers": [NEVER[0] | {"name": "debug"}]}}
    spec = (await strict.patch(f"{PODS}/a/ephemeralcontainers", debug)).json["spec"]
    policies = [spec[key][0]["imagePullPolicy"] for key in ("containers", "ephemeralContainers")]
    assert [*policies, spec["volumes"][0]["image"]["pullPolicy"]] == ["Always"] * 3


async def test_an_older_pod_keeps_its_pull_policy() -> None:
    async with running_api() as earlier:
        await earlier.create(PODS, pod("a", containers=NEVER))
    async with running_api(earlier.storage, replace(CONFIG, enabled_plugins=OFF_BY_DEFAULT)) as api:
        changed = await api.patch(f"{PODS}/a", {"metadata": {"labels": {"a": "b"}}})
        assert changed.json["spec"]["containers"][0]["imagePullPolicy"] == "Never"


async def allow(api: Api, verb: str, resource: str) -> None:
    """Give ann a permission, and go on as her."""
    api.user = ADMIN
    rule = {"verbs": [verb], "apiGroups": ["*"], "resources": [resource]}
    await api.create(f"{RBAC}/roles", {"metadata": {"name": verb}, "rules": [rule]})
    binding: Any = {
        "metadata": {"name": verb},
        "roleRef": {"kind": "Role", "name": verb},
        "subjects": [{"kind": "User", "name": "ann"}],
    }
    await api.create(f"{RBAC}/rolebindings", binding)
    api.user = User("ann", (AUTHENTICATED,))


async def test_changing_an_owner_takes_the_permission_to_delete(strict: Api) -> None:
    await allow(strict, "create", "configmaps")
    await allow(strict, "patch", "configmaps")
    await strict.create(CONFIG_MAPS, config_map("a", ownerReferences=[OWNER]))
    assert (await strict.patch(f"{CONFIG_MAPS}/a", {"data": {"a": "b"}})).status == 200
    orphan = {"metadata": {"ownerReferences": None}}
    assert (await strict.patch(f"{CONFIG_MAPS}/a", orphan)).json["message"] == (
        'configmaps "a" is forbidden: cannot set an ownerRef on a resource you can\'t delete: , '
        "<nil>"
    )
    await allow(strict, "delete", "configmaps")
    assert (await strict.patch(f"{CONFIG_MAPS}/a", orphan)).status == 200


async def test_blocking_an_owner_takes_the_permission_to_finalize_it(strict: Api) -> None:
    blocking = OWNER | {"blockOwnerDeletion": True}
    known = config_map("a", ownerReferences=[blocking])
    unknown = config_map("b", ownerReferences=[blocking | {"kind": "Gadget"}])
    await allow(strict, "create", "configmaps")
    assert "can't set finalizers on" in (await strict.post(CONFIG_MAPS, known)).json["message"]
    await allow(strict, "update", "deployments/finalizers")
    await strict.create(CONFIG_MAPS, known)
    assert "cannot find RESTMapping" in (await strict.post(CONFIG_MAPS, unknown)).json["message"]
    strict.user = ADMIN
    await strict.create(CONFIG_MAPS, unknown)
