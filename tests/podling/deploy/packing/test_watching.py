"""An edit restarts the pods that run its project on this machine, and no others."""

import pytest

from podling.aiokit.concurrency.tasks import TaskSet
from podling.aiokit.system.ids import random_uuid
from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.errors import LauncherError
from podling.cluster.images import ImageTable
from podling.deploy.packing import watching
from podling.deploy.packing.project_changes import ProjectChanges
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects import meta
from podling.node.images.mapped_images import MappedImage
from tests import manifests
from tests.lean_api import LeanApiServer
from tests.waiting import until

PAUSE = 0.02


@pytest.fixture
def project(served, tmp_path):
    (tmp_path / "shop/data").mkdir(parents=True)
    ImageTable(served.layout).add("shop", MappedImage(["sh"], project=str(tmp_path / "shop")))
    return tmp_path / "shop"


def pod(name, owner="ReplicaSet", **fields):
    defaults = {"namespace": "default", "nodeName": "node-1", "image": "shop", "phase": "Running"}
    return manifests.pod(name, owner=manifests.an_owner(owner), **defaults | fields)


async def test_watching_is_refused_for_an_image_that_is_not_mapped_to_a_project(served):
    ImageTable(served.layout).add("tool", MappedImage(["sh"]))
    for names, reason in ([], "no image is mapped"), (["tool"], "'tool' is not mapped"):
        with pytest.raises(LauncherError, match=f"{reason} with --project"):
            await watching.run(served.layout, names, 1, print)


async def test_a_source_edit_restarts_the_project_s_pods_but_a_write_to_their_volume_does_not(
    served, project
):
    def mounting(name, path, **mount):
        volume = {"name": name, "hostPath": {"path": str(path)}}
        return {"volumes": [volume], "volumeMounts": [{"name": name, "mountPath": "/a", **mount}]}

    async def hear(text):
        await until(lambda: any(text in each for each in said), text, said.__str__, pause=PAUSE)

    async def deleted():
        pods = (await client.list(kinds.POD)).items
        return [meta.name(each) for each in pods if meta.is_deleting(each)]

    (project / "src").mkdir()
    failed = {"name": "main", "state": {"terminated": {"exitCode": 3, "reason": "Error"}}}
    pods = [
        pod("web", containerStatuses=[failed], **mounting("data", project / "data")),
        pod("other", image="other", **mounting("src", project / "src", readOnly=True)),
        pod("far", nodeName="node-b"),
        pod("job", "Job"),
    ]
    said = []
    async with LeanApiServer(system_wall_clock, random_uuid) as server, TaskSet("test") as tasks:
        client = Client(server, user_agent="test")
        for each in pods:
            await server.store(kinds.POD, each)
        changes = ProjectChanges(served.layout, [], said.append)
        watch = watching._Watch(served.layout, client, changes, 600, said.append)
        tasks.spawn(watch.run(), name="watch")
        await hear("shop: watching")
        (project / "data/written").touch()
        await hear("not watching data, which is a writable volume")
        (project / "src/main.py").touch()
        await hear("shop: src/main.py changed; restarting")
        assert (
            said[-1].endswith("restarting web") and "[web/main] exited with code 3: Error" in said
        )
        assert await until(deleted, "a pod is deleted", pause=PAUSE) == ["web"]
        await client.delete(kinds.POD, "web", "default", grace_period_seconds=0)
