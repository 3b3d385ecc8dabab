from podling.kube import kinds
from podling.kube.objects.meta import Object
from tests.controlplane.bench import on_bench
from tests.controlplane.controllers.world import running
from tests.twin.objects import SELECTOR, WEB, meta, thing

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


@on_bench("clusterrole-aggregation")
def test_the_rules_of_its_author_stay_until_a_role_has_others_to_take(bench) -> None:
    own = [RULE | {"verbs": ["list"]}]
    bench.create(
        thing("ClusterRole", rules=own, aggregationRule={"clusterRoleSelectors": [SELECTOR]})
    )
    assert not bench.writes
    bench.create(meta(thing("ClusterRole", "part", rules=[RULE]), labels=WEB))
    [patch] = bench.sent("PATCH clusterroles/web")
    assert (patch["rules"], patch["metadata"].keys()) == ([RULE], {"uid", "resourceVersion"})
    bench.delete("ClusterRole/part")
    assert not bench.get("ClusterRole/web").get("rules")


@on_bench("clusterrole-aggregation")
def test_a_default_role_has_no_rules_of_its_own_and_a_plain_role_is_left_alone(bench):
    role = thing(
        "ClusterRole",
        "gathering",
        rules=[RULE],
        aggregationRule={"clusterRoleSelectors": [SELECTOR]},
    )
    bench.create(meta(role, labels={"kubernetes.io/bootstrapping": "rbac-defaults"}))
    assert [each["rules"] for each in bench.sent("*")] == [[]]
    with bench.refusing("PATCH *"):
        bench.create(
            meta(role, name="doomed"),
            meta(thing("ClusterRole", rules=[RULE | {"verbs": ["list"]}]), labels=WEB),
        )
        assert bench.remembers("gathering")
        bench.patch("ClusterRole/gathering", aggregationRule=None)
        bench.delete("ClusterRole/doomed")
    bench.wait(30)
    assert not bench.asked
    assert not bench.remembers("gathering")
    assert not bench.remembers("doomed")


@on_bench("clusterrole-aggregation")
def test_an_edit_by_somebody_else_does_not_remove_the_rules_of_the_author(bench):
    bench.create(
        thing("ClusterRole", rules=[RULE], aggregationRule={"clusterRoleSelectors": [SELECTOR]})
    )
    bench.step(
        bench.context.client.patch(
            kinds.CLUSTER_ROLE, "web", {"metadata": {"labels": {"more": "x"}}}
        )
    )
    assert bench.get("ClusterRole/web")["rules"] == [RULE]
