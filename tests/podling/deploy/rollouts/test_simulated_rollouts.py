"""What a deploy changes, keeps and takes back, on a simulated cluster."""

import pytest

from podling.aiokit.concurrency.tasks import TaskSet
from podling.controlplane.apiserver.users import AUTHENTICATED, User
from podling.deploy import overview, own_objects
from podling.deploy.live import CLAIM
from podling.deploy.model import Claim, ProjectError
from podling.deploy.rollouts.watch import DeployFailed
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.deployments import release_labels
from podling.kube.objects import meta
from podling.kube.objects.errors import Forbidden
from tests.controlplane.controllers.simulated import simulated
from tests.podling.deploy.simulated_projects import DATA, TOO_BIG, Shop, broken, job, service

pytestmark = pytest.mark.ci


@simulated()
async def test_a_failure_takes_back_the_services_that_had_already_changed(user):
    shop = Shop(user)
    await shop.deploy(service("db"), service("web", needs=["db"]), service("old"))
    before = await shop.running()
    is_served = user.always("db serves", lambda: user.ready("db-"))
    with is_served, pytest.raises(DeployFailed, match="web does not start") as failure:
        await shop.deploy(
            service("db", "2", port=81, replicas=2),
            service("new", claims=DATA),
            broken("web", needs=["db"]),
        )
    assert failure.value.outcome == "the previous version is serving"
    assert await shop.running() == before
    assert await shop.outcomes() == {1: "succeeded", 2: "failed"}
    assert list(await shop.listed(CLAIM)) == ["data"], "going back deletes no volume"
    [finding] = [each for each in failure.value.findings if each.subject.name == "web"]
    assert "kubectl" not in finding.remedy


@simulated()
async def test_a_first_deploy_that_fails_stays_and_counts_once_it_is_ready(user):
    shop = Shop(user)
    with pytest.raises(DeployFailed, match="did not become ready") as failure:
        await shop.deploy(service("web"), timeout=0.1)
    assert failure.value.outcome.startswith("there is no earlier version")
    await user.until(
        "web", lambda: user.state.of(kinds.DEPLOYMENT)[0]["status"].get("availableReplicas")
    )
    with pytest.raises(DeployFailed) as failure:
        await shop.deploy(broken("web"))
    assert failure.value.outcome == "the previous version is serving"
    assert await shop.outcomes() == {1: "succeeded", 2: "failed"}


@simulated()
async def test_the_previous_version_is_not_said_to_serve_if_one_of_its_services_does_not(user):
    shop = Shop(user)
    await shop.deploy(service("web"), service("db", claims=DATA))
    await user.client.patch(
        kinds.NODE, meta.name(*user.state.of(kinds.NODE)), {"spec": {"unschedulable": True}}
    )
    with pytest.raises(DeployFailed) as failure:
        await shop.deploy(service("web"), service("db", "2", claims=DATA))
    assert failure.value.outcome.startswith("the previous version is back, but db ")


@simulated()
async def test_a_failure_goes_back_to_the_last_release_and_not_to_a_broken_edit(user):
    shop = Shop(user)
    await shop.deploy(service("db", claims=DATA))
    edit = [{"op": "replace", "path": "/spec/template/spec/containers/0/image", "value": "missing"}]
    await user.client.patch(
        kinds.DEPLOYMENT, "db", edit, "shop", content_type="application/json-patch+json"
    )
    with pytest.raises(DeployFailed) as failure:
        await shop.deploy(broken("db", claims=DATA))
    assert failure.value.outcome == "the previous version is serving"
    assert (await shop.container("db"))["image"] == "app"


@simulated()
async def test_only_what_a_deploy_made_is_removed_and_an_unchanged_one_is_no_release(user):
    shop = Shop(user)
    await shop.deploy(service("web"), service("old"))
    for kind, rest in (kinds.SECRET, {}), (kinds.SERVICE, {"spec": {"clusterIP": "None"}}):
        await user.client.create(kind, {"metadata": {"name": "mine", "namespace": "shop"}, **rest})
    assert await shop.deploy(service("web", "2")) == 2
    pods = shop.pods("web")
    assert await shop.deploy(service("web", "2")) == 2
    assert shop.pods("web") == pods
    assert sorted(await shop.listed(kinds.SERVICE)) == ["mine", "web"]
    with pytest.raises(ProjectError, match="Service shop/mine was not made by"):
        await shop.deploy(service("mine"))
    assert await shop.down(with_volumes=True)
    assert (
        list(await shop.listed(kinds.SECRET)) == list(await shop.listed(kinds.SERVICE)) == ["mine"]
    )
    assert await shop.outcomes() == {}
    assert not await shop.down()


@simulated()
async def test_an_interrupted_deploy_goes_back(user):
    shop = Shop(user)
    await shop.deploy(service("db", port=0), service("web"))
    before = await shop.running()
    changed = service("db", "2"), service("web", "2", needs=["db"], resources=TOO_BIG)

    async def be_interrupted():
        with pytest.raises(DeployFailed, match="interrupted"):
            await shop.deploy(*changed)

    async with TaskSet("test") as tasks:
        task = tasks.spawn(be_interrupted(), name="deploy")
        await user.until("web's new pod", lambda: len(user.state.of(kinds.POD, "web-")) == 2)
        task.cancel()
        await task
    assert await shop.running() == before


@simulated()
async def test_an_invalid_service_changes_nothing_and_a_valid_one_replaces_manual_edits(user):
    shop = Shop(user)
    await shop.deploy(service("web"))
    before = await shop.running()
    beyond_limit = {"requests": {"cpu": "2"}, "limits": {"cpu": "1"}}
    with pytest.raises(ProjectError, match="must be less than or equal to cpu limit"):
        await shop.deploy(service("web", "2"), service("db", resources=beyond_limit))
    assert await shop.running() == before
    assert await shop.outcomes() == {1: "succeeded"}

    edit = {"spec": {"template": {"spec": {"hostname": "edited"}}}}
    await user.client.patch(kinds.DEPLOYMENT, "web", edit, "shop")
    await shop.deploy(service("web"))
    assert (await shop.running())[0] == before[0]


@simulated()
async def test_a_renamed_service_gets_its_volume_only_after_the_old_one_has_stopped(user):
    def writers():
        return [it for it in user.state.of(kinds.POD) if it["spec"].get("nodeName")]

    shop = Shop(user)
    with user.always("one pod writes", lambda: len(writers()) <= 1):
        await shop.deploy(service("db", claims=DATA))
        before = await shop.running()
        with pytest.raises(DeployFailed):
            await shop.deploy(broken("postgres", claims=DATA))
        assert await shop.running() == before
        await shop.deploy(service("postgres", claims=DATA))
    await shop.deploy(service("web"))
    assert "the volume data is kept, although no service uses it" in shop.said
    assert list(await shop.listed(CLAIM)) == ["data"]


@simulated()
async def test_replicas_stay_as_they_are_but_a_writer_has_at_most_one(user):
    async def replicas(**settings):
        await shop.deploy(service("web", **settings))
        return (await shop.listed(kinds.DEPLOYMENT))["web"]["spec"]["replicas"]

    shop = Shop(user)
    assert [await replicas(replicas=3), await replicas(), await replicas(claims=DATA)] == [3, 3, 1]
    assert not await shop.listed(kinds.POD_DISRUPTION_BUDGET)
    assert [await replicas(claims=DATA, replicas=0), await replicas(claims=DATA)] == [0, 0]


@simulated()
async def test_an_old_port_leads_to_old_and_new_pods_until_the_ingress_has_the_new_one(user):
    def is_reached():
        [ingress], slices = user.state.of(kinds.INGRESS), user.state.of(kinds.ENDPOINT_SLICE, "web")
        number = ingress["spec"]["rules"][0]["http"]["paths"][0]["backend"]["service"]["port"][
            "number"
        ]
        pods = {
            meta.name(it): it["spec"]["containers"][0]["ports"][0]
            for it in user.state.of(kinds.POD)
        }
        ends = [
            port["port"] == pods[end["targetRef"]["name"]]["containerPort"]
            for each in slices
            for port in each.get("ports") or ()
            for end in each.get("endpoints") or ()
            if port["name"] == f"tcp-{number}" and end["targetRef"]["name"] in pods
        ]
        return all(ends)

    shop = Shop(user)
    await shop.deploy(service("web"))
    with user.always("requests go where pods listen", is_reached):
        await shop.deploy(service("web", port=81))
    [port] = (await shop.listed(kinds.SERVICE))["web"]["spec"]["ports"]
    assert (port["port"], port["targetPort"]) == (81, 81)


@simulated()
async def test_a_job_runs_again_only_after_a_change_or_a_failure_or_on_a_new_volume(user):
    async def run(version, code=0):
        await shop.deploy(service("db", claims=DATA), job(version, needs=["db"]), code=code)
        return meta.uid((await shop.listed(kinds.JOB))["migrate"])

    shop = Shop(user)
    assert await run("1") == await run("1") != await run("2")
    with pytest.raises(DeployFailed, match="migrate has failed"):
        await run("3", code=1)
    last = await run("3")
    await user.client.delete(kinds.DEPLOYMENT, "db", "shop")
    await user.client.delete(CLAIM, "data", "shop")
    await user.until("the volume is gone", lambda: not user.state.of(CLAIM))
    assert last != (last := await run("3")) and last == await run("3")


@simulated()
async def test_a_running_migration_keeps_its_pod_and_its_database(user):
    shop = Shop(user)
    await shop.deploy(service("db", claims=DATA))
    changed = service("db", "2", claims=DATA), job(needs=["db"])
    with pytest.raises(DeployFailed, match="migrate did not become ready"):
        await shop.deploy(*changed, seconds=200, timeout=30)
    pods = shop.pods()
    with pytest.raises(ProjectError, match="migrate is still running"):
        await shop.deploy(service("db", "3", claims=DATA), job("3"), timeout=30)
    with pytest.raises(ProjectError, match="migrate is still running"):
        await shop.down()
    assert shop.pods() == pods
    await user.until("the cluster takes db back", lambda: len(shop.pods("db") - pods) == 1)
    assert (await shop.listed(kinds.JOB))["migrate"]["status"].get("ready", 0) == 0


@simulated()
async def test_the_role_edit_in_the_namespace_is_enough_and_view_shows_the_history(user):
    await user.client.create(kinds.NAMESPACE, {"metadata": {"name": "shop"}})
    clients = {}
    for role in ("edit", "view"):
        binding = {"metadata": {"name": role, "namespace": "shop"}}
        binding["roleRef"] = {"kind": "ClusterRole", "name": role}
        binding["subjects"] = [{"kind": "User", "name": role}]
        await user.client.create(kinds.ROLE_BINDING, binding)
        clients[role] = Client(
            user.client.transport.transport(User(role, (AUTHENTICATED,))), user_agent="a"
        )
    await user.until("the bindings", lambda: user.state.of(kinds.ROLE_BINDING, "view"))
    shop = Shop(user, clients["edit"])
    with pytest.raises(Forbidden):
        await shop.client.list(kinds.NODE)

    await shop.deploy(service("web", replicas=2), service("db", claims=DATA), job())
    with pytest.raises(DeployFailed, match="web does not start") as failure:
        await shop.deploy(broken("web"))
    assert failure.value.outcome == "the previous version is serving"
    assert [each.cause for each in failure.value.findings] == ["image"]
    assert len(await overview.releases(clients["view"], "shop")) == 2
    assert await shop.down(with_volumes=True)


@simulated()
async def test_a_pod_that_has_its_image_s_data_only_in_itself_is_not_replaced(user):
    shop, data = Shop(user), [DATA[0]._replace(identity="db:/data", is_implied=True)]
    await shop.deploy(service("db"))
    with pytest.raises(ProjectError, match="db has its data in /data on no volume"):
        await shop.deploy(service("db", claims=data))
    await user.client.delete(kinds.DEPLOYMENT, "db", "shop")
    await shop.deploy(service("db", claims=data))
    assert await shop.deploy(service("db", "2", claims=data)) == 3


@simulated(nodes=2, max_nodes=2)
async def test_no_pod_is_stopped_for_volumes_that_lie_on_different_nodes(user):
    shop, other = Shop(user), [Claim("other", "/other", is_written=True)]
    placed = [
        service(
            name, claims=claims, pod={"nodeSelector": {"kubernetes.io/hostname": meta.name(node)}}
        )
        for name, claims, node in zip("ab", (DATA, other), user.state.of(kinds.NODE), strict=True)
    ]
    await shop.deploy(*placed)
    with pytest.raises(ProjectError, match=r"different nodes: data on .*, other on "):
        await shop.deploy(*placed, service("backup", claims=[*DATA, *other]))


@simulated()
async def test_a_second_writer_can_join_the_first(user):
    shop = Shop(user)
    await shop.deploy(service("web", claims=DATA))
    await shop.deploy(job(claims=DATA), service("web", claims=DATA, needs=["migrate"]))
    await shop.deploy(service("web", claims=DATA, order="start-first", replicas=2))
    assert not any("stopping" in each for each in shop.said)
    assert len(shop.pods("web")) == 2
    assert (await shop.listed(kinds.DEPLOYMENT))["web"]["spec"][
        "strategy"
    ] == release_labels.ROLLING


@simulated()
async def test_a_cron_job_follows_only_the_releases_that_succeed(user):
    async def secret():
        [cron] = (await shop.listed(kinds.CRON_JOB)).values()
        return own_objects.container(cron["spec"]["jobTemplate"])["envFrom"]

    shop = Shop(user)
    await shop.deploy(service("nightly", schedule="0 3 * * *"), service("web"))
    first = await secret()
    with pytest.raises(DeployFailed):
        await shop.deploy(service("nightly", "2", schedule="0 3 * * *"), broken("web"))
    assert await secret() == first
    await shop.env(A="1")
    assert await secret() != first and not await shop.listed(kinds.JOB)
    await shop.down()
    assert not await shop.listed(kinds.CRON_JOB)


@simulated()
async def test_a_service_that_completes_runs_once_for_each_change_unless_it_kept_running(user):
    def seed(version):
        return service("seed", version, port=0, may_complete=True)

    async def is_at_rest():
        await user.until("no pod", lambda: not user.state.of(kinds.POD, "seed"))
        return release_labels.completed_at((await shop.listed(kinds.DEPLOYMENT))["seed"])

    shop = Shop(user)
    await shop.deploy(seed("1"), ending=["seed"])
    first = await is_at_rest()
    assert await shop.deploy(seed("1"), ending=["seed"]) == 1 and await is_at_rest() == first
    await shop.deploy(seed("2"), ending=["seed"])
    assert await is_at_rest() > first and "seed: completed" in shop.said

    await shop.deploy(seed("3"))
    with pytest.raises(DeployFailed, match="kept running before") as failure:
        await shop.deploy(seed("4"), ending=["seed"])
    assert failure.value.outcome == "the previous version is serving" and shop.pods("seed")


@simulated()
async def test_a_release_without_replicas_is_not_said_to_serve(user):
    shop = Shop(user)
    await shop.deploy(service("web", replicas=0))
    with pytest.raises(DeployFailed) as failure:
        await shop.deploy(broken("web", replicas=1))
    assert failure.value.outcome == "the previous version is in place, but has no replicas to serve"


@simulated()
async def test_a_release_that_changes_no_pod_is_recorded_and_annotates_its_volume(user):
    shop = Shop(user)
    await shop.deploy(service("db", claims=DATA))
    pods = shop.pods()
    assert await shop.deploy(service("db", claims=[DATA[0]._replace(identity="new")])) == 2
    assert meta.annotations((await shop.listed(CLAIM))["data"])[own_objects.VOLUME] == "new"
    assert shop.pods() == pods
