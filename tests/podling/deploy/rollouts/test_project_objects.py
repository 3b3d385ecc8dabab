"""How a deploy replaces the objects of a project."""

from podling.aiokit.system.ids import random_uuid
from podling.aiokit.timing.clock import system_wall_clock
from podling.deploy.model import Port, Service
from podling.deploy.rollouts.deploy_lock import DeployLock
from podling.deploy.rollouts.project_objects import ProjectObjects
from podling.kube import kinds
from podling.kube.client.client import Client
from tests.lean_api import LeanApiServer
from tests.podling.deploy import made_projects
from tests.virtual_time import in_virtual_time


@in_virtual_time
async def test_a_service_keeps_its_cluster_ip_across_port_changes_but_is_headless_without_ports():
    async def address(*ports):
        made = made_projects.objects(Service("db", "app", ports=[*map(Port, ports)]))
        await objects.put(next(each for each in made if each["kind"] == "Service"))
        return (await client.get(kinds.SERVICE, "db", "shop"))["spec"]["clusterIP"]

    async with LeanApiServer(system_wall_clock, random_uuid) as api:
        client = Client(api, user_agent="test")
        await client.create(kinds.NAMESPACE, {"metadata": {"name": "shop"}})
        lock = DeployLock(client, "shop", system_wall_clock)
        objects = ProjectObjects(client, "shop", lock, str)
        async with lock.acquired(60, print):
            assert await address() == "None"
            assert await address(80) == await address(81) != "None"
            assert await address() == "None"
