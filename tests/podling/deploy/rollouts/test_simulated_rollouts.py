"""What a deploy changes, keeps and restores, on a simulated cluster."""

import pytest

from podling.aiokit.concurrency.tasks import TaskSet
from podling.controlplane.apiserver.users import AUTHENTICATED, User
from podling.deploy import overview, own_objects
from podling.deploy.live import CLAIM
from podling.deploy.model import Claim, ProjectError
from podling.deploy.rollouts.failure import DeployFailed
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.deployments import release_labels
from podling.kube.objects import meta, project_labels
from podling.kube.objects.errors import Forbidden
from tests.controlplane.controllers.simulated import simulated
from tests.podling.deploy.simulated_projects import DATA, TOO_BIG, Shop, broken, job, service

pytestmark = pytest.mark.ci


@simulated()
async def test_a_failed_deploy_restores_the_services_that_it_had_already_changed(user):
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
async def test_a_first_deploy_that_timed_out_becomes_the_fallback_release_once_it_is_ready(user):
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
async def test_a_failed_deploy_reports_it_if_a_restored_service_does_not_become_ready(user):
    shop = Shop(user)
    await shop.deploy(service("web"), service("db", claims=DATA))
    await user.client.patch(
        kinds.NODE, meta.name(*user.state.of(kinds.NODE)), {"spec": {"unschedulable": True}}
    )
    with pytest.raises(DeployFailed) as failure:
        await shop.deploy(service("web"), service("db", "2", claims=DATA))
    assert failure.value.outcome.startswith("the previous version is back, but db ")


@simulated()
async def test_a_failed_deploy_restores_the_last_release_instead_of_a_broken_manual_edit(user):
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
async def test_a_deploy_never_deletes_objects_that_it_did_not_create(user):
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
async def test_an_interrupted_deploy_restores_the_previous_release(user):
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
async def test_a_deploy_with_an_invalid_service_changes_nothing(user):
    shop = Shop(user)
    await shop.deploy(service("web"))
    before = await shop.running()
    beyond_limit = {"requests": {"cpu": "2"}, "limits": {"cpu": "1"}}
    with pytest.raises(ProjectError, match="must be less than or equal to cpu limit"):
        await shop.deploy(service("web", "2"), service("db", resources=beyond_limit))
    assert await shop.running() == before
    assert await shop.outcomes() == {1: "succeeded"}


@simulated()
async def test_a_deploy_reverts_manual_edits_to_a_deployment(user):
    shop = Shop(user)
    await shop.deploy(service("web"))
    before = await shop.running()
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
async def test_a_deploy_keeps_the_replica_count_but_caps_it_at_one_for_a_writer_of_a_volume(user):
    async def replicas(**settings):
        await shop.deploy(service("web", **settings))
        return (await shop.listed(kinds.DEPLOYMENT))["web"]["spec"]["replicas"]

    shop = Shop(user)
    assert [await replicas(replicas=3), await replicas(), await replicas(claims=DATA)] == [3, 3, 1]
    assert not await shop.listed(kinds.POD_DISRUPTION_BUDGET)
    assert [await replicas(claims=DATA, replicas=0), await replicas(claims=DATA)] == [0, 0]


@simulated()
async def test_a_service_reaches_old_and_new_pods_throughout_a_change_of_its_port(user):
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
async def test_a_deploy_stops_neither_a_running_migration_nor_its_database(user):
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
async def test_deploying_needs_only_the_role_edit_and_reading_the_history_only_the_role_view(user):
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
async def test_a_deploy_refuses_to_replace_a_pod_whose_data_is_not_on_a_volume(user):
    shop, data = Shop(user), [DATA[0]._replace(identity="db:/data", is_implied=True)]
    await shop.deploy(service("db"))
    with pytest.raises(ProjectError, match="db has its data in /data on no volume"):
        await shop.deploy(service("db", claims=data))
    await user.client.delete(kinds.DEPLOYMENT, "db", "shop")
    await shop.deploy(service("db", claims=data))
    assert await shop.deploy(service("db", "2", claims=data)) == 3


@simulated(nodes=2, max_nodes=2)
async def test_a_deploy_is_refused_if_one_service_would_mount_volumes_on_different_nodes(user):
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
async def test_a_second_service_can_write_to_a_volume_without_stopping_the_first(user):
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
async def test_a_cron_job_is_updated_only_by_a_release_that_succeeds(user):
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
async def test_a_service_that_runs_to_completion_is_rerun_only_when_a_deploy_changes_it(user):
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
async def test_a_restored_release_with_zero_replicas_is_not_reported_as_serving(user):
    shop = Shop(user)
    await shop.deploy(service("web", replicas=0))
    with pytest.raises(DeployFailed) as failure:
        await shop.deploy(broken("web", replicas=1))
    assert failure.value.outcome == "the previous version is in place, but has no replicas to serve"


@simulated()
async def test_a_release_that_only_changes_a_claim_s_annotation_is_recorded_without_restarts(user):
    shop = Shop(user)
    await shop.deploy(service("db", claims=DATA))
    pods = shop.pods()
    assert await shop.deploy(service("db", claims=[DATA[0]._replace(identity="new")])) == 2
    assert meta.annotations((await shop.listed(CLAIM))["data"])[project_labels.VOLUME] == "new"
    assert shop.pods() == pods
