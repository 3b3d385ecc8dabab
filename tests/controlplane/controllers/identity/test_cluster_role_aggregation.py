from podling.kube import kinds
from podling.kube.objects.meta import Object
from tests.controlplane.controllers.world import running

RULE = {"apiGroups": ["example.com"], "resources": ["widgets"], "verbs": ["get"]}
WIDGETS: Object = {
    "metadata": {
        "name": "widgets",
        "labels": {"rbac.authorization.k8s.io/aggregate-to-view": "true"},
    },
    "rules": [RULE],
}


async def test_a_labelled_role_is_in_the_default_roles_while_it_exists() -> None:
    async with running() as world:

        async def granted() -> set[str]:
            """The default roles that have the rule."""
            roles = await world.list(kinds.CLUSTER_ROLE)
            return {
                role["metadata"]["name"]
                for role in roles
                if RULE in (role.get("rules") or ()) and role["metadata"]["name"] != "widgets"
            }

        async def granted_by_all() -> bool:
            # `admin` gathers what `edit` has, and that what `view` has.
            return await granted() == {"view", "edit", "admin"}

        async def granted_by_none() -> bool:
            return not await granted()

        await world.client.create(kinds.CLUSTER_ROLE, WIDGETS)
        await world.until("the rule is aggregated", granted_by_all)
        await world.client.delete(kinds.CLUSTER_ROLE, "widgets")
        await world.until("the rule is gone", granted_by_none)
