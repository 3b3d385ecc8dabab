"""A project's logs, from the files of two nodes to the client."""

import asyncio
import contextlib
import shutil
from random import Random
from types import SimpleNamespace

import msgspec
import pytest

from podling.aiokit.concurrency.on_demand import Lazy
from podling.cluster import project_logs
from podling.cluster.layout import Layout
from podling.cluster.project_logs import Query
from podling.deploy.users.rights import ProjectUser
from podling.kube import kinds
from podling.kube.control.informer import InformerFactory
from podling.kube.objects import kept_logs, meta, project_code, project_labels
from podling.kube.objects.database_roles import STANDBY_POD
from podling.kube.objects.errors import BadRequest, Forbidden, TooManyRequests
from podling.node.kubelet.logs.kept.keeper import LogKeeper
from podling.node.kubelet.logs.log_directory import LogDirectory
from podling.programs.replica.projects import logs
from podling.programs.replica.projects.dispatch import ProjectRoutes
from tests.node.kubelet.logs.kept.made_logs import START, append, record
from tests.podling.deploy.users.granted import granted
from tests.waiting import becomes, until

PATH = "/podling/v1/projects/shop/logs"


class Node:
    """A real keeper, behind a connection that can fail."""

    def __init__(self, name, folder, cluster):
        self.name, self.folder, self.cluster = name, folder, cluster
        self.kept = folder / "kept"
        self.fault = ""

    async def start(self):
        self.informers = InformerFactory(self.cluster.admin, Random(0))
        self.keeper = LogKeeper(self.kept, self.folder, self.name, self.informers, lambda: START)
        self.logs = LogDirectory(self.folder, self.keeper.before_removal)
        await self.informers.start()
        await self.keeper.start()

    async def stop(self):
        await self.keeper.stop()
        await self.informers.stop()

    async def run(self, name, *records, namespace="shop", labels=None):
        spec = {"nodeName": self.name, "containers": [{"name": "web", "image": "app"}]}
        metadata = {"name": name, "labels": labels or {project_labels.INSTANCE: "shop"}}
        pod = await self.cluster.admin.create(
            kinds.POD, {"metadata": metadata, "spec": spec}, namespace
        )
        self.say(pod, *records)
        if namespace == "shop":
            await until(
                lambda: any(meta.uid(pod) in it.read_text() for it in self.kept.glob("*/*.json"))
            )
        return pod

    def say(self, pod, *records):
        append(self.logs.of(pod) / "web/0.log", *records)

    @contextlib.asynccontextmanager
    async def open(self, query):
        async def pieces():
            request = msgspec.json.decode(query["request"], type=kept_logs.Request)
            answer = b"".join([each async for each in self.keeper.read(request)])
            yield answer[: -1 if fault in ("cut", "stuck") else None]
            if fault == "stuck":
                self.stuck_task = asyncio.current_task()
                await asyncio.Event().wait()

        if (fault := self.fault) == "down":
            raise OSError("refused")
        yield SimpleNamespace(status=404 if fault == "old" else 200, pieces=pieces)


@pytest.fixture
async def cluster(tmp_path):
    async with granted() as found, contextlib.AsyncExitStack() as stack:
        core, nodes = found.server.core, {}
        routes = ProjectRoutes(Layout(tmp_path), core)
        core.hooks.paths.attach({project_code.CONTROL: Lazy(lambda: routes.handle)})
        core.nodes = SimpleNamespace(open=lambda at, _, query: nodes[at.node].open(query))
        for name in "ab":
            status = {
                "addresses": [{"type": "InternalIP", "address": "127.0.0.1"}],
                "daemonEndpoints": {"kubeletEndpoint": {"Port": 1}},
            }
            await found.admin.create(kinds.NODE, {"metadata": {"name": name}, "status": status})
            nodes[name] = Node(name, tmp_path / name, found)
            await nodes[name].start()
            stack.push_async_callback(nodes[name].stop)
        found.a, found.b = nodes.values()
        yield found


async def texts(client, **query):
    batches = project_logs.read(client, "shop", Query(**query))
    return [line.text async for lines in batches for line in lines]


async def test_lines_of_all_nodes_are_merged_and_a_node_that_fails_is_marked(cluster):
    gone = await cluster.a.run("gone", record(1, "1"))
    await cluster.b.run("standby", record(2, "2"), record(4, "4"), labels={STANDBY_POD: "1"})
    append(cluster.a.logs.of(gone) / "web/1.log", record(3, "3"))
    cluster.a.logs.remove(cluster.a.logs.of(gone) / "web/1.log")
    append(cluster.a.logs.of(gone) / "web/2.log", record(5, "5"))
    cluster.a.logs.remove_pod(gone)

    assert await texts(cluster.ci) == [*"12345"]
    assert await texts(cluster.ci, tail=3) == [*"345"]
    cluster.b.fault = "down"
    assert await texts(cluster.ci) == ["b cannot be reached, so its lines are missing", *"135"]
    cluster.b.fault = "old"
    assert "podling upgrade" in (await texts(cluster.ci))[0]
    cluster.b.fault = "cut"
    assert "b broke off" in (await texts(cluster.ci))[-2]


async def test_following_repeats_and_loses_no_line_through_failures(cluster):
    first = await cluster.a.run("first", record(-2, "too old"), record(-1, "1"))
    seen = []
    cluster.b.fault = "down"
    batches = project_logs.read(cluster.ci, "shop", Query(tail=1, follow=True), pause=0)

    async def gets(text):
        while not any(text in each for each in seen):
            seen.extend(line.text for line in await anext(batches))

    async with contextlib.aclosing(batches), asyncio.timeout(30):
        await gets("1")
        second = await cluster.b.run("second", record(2, "2"), record(3, "3"))
        cluster.b.fault = "cut"
        await gets("broke off")
        cluster.b.say(second, record(4, "4"))
        cluster.b.fault = ""
        await gets("b answers again")
        cluster.a.say(first, record(5, "5"))
        await cluster.a.stop()
        await cluster.a.start()
        await gets("5")

    assert [each for each in seen if not each.startswith(("b ", "the "))] == [*"12345"]
    assert len(seen) == 8


async def test_a_tail_that_loses_its_api_server_goes_on_from_its_last_line(cluster):
    pod = await cluster.a.run("web", *(record(at, str(at)) for at in range(3)))
    cluster.a.fault = "stuck"
    batches = project_logs.read(cluster.ci, "shop", Query(tail=2, follow=True), pause=0)
    async with contextlib.aclosing(batches), asyncio.timeout(30):
        seen = await anext(batches)
        cluster.a.say(pod, *(record(at, str(at)) for at in range(3, 7)))
        cluster.a.fault = ""
        cluster.a.stuck_task.cancel()
        while seen[-1].text != "6":
            seen += await anext(batches)

    mark = "the cluster has stopped answering; trying again"
    assert [each.text for each in seen] == [*"12", mark, *"3456"]


async def test_only_the_projects_own_users_get_only_its_own_lines(cluster):
    await cluster.admin.create(kinds.NAMESPACE, project_labels.namespace("blog"))
    labels = {project_labels.INSTANCE: "shop", STANDBY_POD: "1"}
    await cluster.a.run("posing", record(1, "of blog"), namespace="blog", labels=labels)
    await cluster.a.run("own", record(2, "of shop"))

    await cluster.grant(ProjectUser("shop", "bob"), is_read_only=True)
    assert await texts(cluster.ci) == ["of shop"]
    with pytest.raises(Forbidden):
        await cluster.ci.raw("DELETE", PATH)
    await cluster.grant(ProjectUser("blog", "eve"))
    with pytest.raises(Forbidden):
        await texts(cluster.ci)


@pytest.mark.parametrize("how", ["erased", "replaced"])
async def test_a_node_that_was_down_serves_no_line_of_an_earlier_project(cluster, how):
    await cluster.a.run("old", record(1, "secret"))
    [old] = cluster.a.kept.iterdir()
    await cluster.a.stop()
    cluster.now += 2
    if how == "erased":
        await cluster.ci.raw("DELETE", PATH)
    else:
        await cluster.admin.delete(kinds.NAMESPACE, "shop")
        ended = await cluster.admin.get(kinds.NAMESPACE, "shop") | {"spec": {"finalizers": []}}
        await cluster.admin.raw(
            "PUT", "/api/v1/namespaces/shop/finalize", body=msgspec.json.encode(ended)
        )
        await cluster.admin.create(kinds.NAMESPACE, project_labels.namespace("shop"))

    assert await texts(cluster.admin) == []
    await cluster.a.start()
    await until(lambda: not old.exists())
    await cluster.a.run("new", record(2, "new"))
    assert await texts(cluster.admin) == ["new"]


async def test_the_logs_of_a_pod_that_was_deleted_while_the_kubelet_was_down_are_kept(cluster):
    pod = await cluster.a.run("web", record(1, "1"))
    await cluster.a.stop()
    shutil.rmtree(cluster.a.kept)  # The pod has been running since before an upgrade.
    await cluster.a.start()
    await until(lambda: any(cluster.a.kept.glob("*/*.json")))
    await cluster.a.stop()
    append(cluster.a.logs.of(pod) / "web/0.log.1", record(2, "2"))
    await cluster.admin.delete(kinds.POD, "web", "shop", grace_period_seconds=0)

    await cluster.a.start()
    cluster.a.logs.keep(())

    await until(lambda: len([*cluster.a.kept.glob("*/*.zst")]) == 2)
    assert await texts(cluster.ci) == ["1", "2"]


async def test_bad_queries_and_too_many_readers_are_refused(cluster):
    for query in ("since=nan", "since=1e99", "tail=100001", "search=a\nb", "cursor=[", "release=4"):
        with pytest.raises(BadRequest):
            await cluster.ci.raw("GET", PATH, query=dict([query.split("=")]))

    await cluster.a.run("web", record(1, "1"))
    cluster.a.fault = "stuck"
    async with contextlib.AsyncExitStack() as stack:
        for _ in range(logs.PROJECT_READERS_MAX):
            await anext(aiter(await stack.enter_async_context(cluster.ci.stream(PATH))))
        with pytest.raises(TooManyRequests):
            await texts(cluster.ci)
    cluster.a.fault = ""

    async def answer():
        with contextlib.suppress(TooManyRequests):
            return await texts(cluster.ci)

    await becomes(answer, ["1"])
