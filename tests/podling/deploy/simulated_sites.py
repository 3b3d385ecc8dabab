"""A project with a volume and a project's user, on a simulated cluster with disks."""

from podling.aiokit.concurrency.on_demand import Lazy
from podling.cluster.layout import Layout
from podling.deploy.deleted_volumes import DeletedVolumes
from podling.deploy.live import CLAIM
from podling.deploy.users import accounts
from podling.deploy.users.rights import Terms
from podling.kube import kinds
from podling.kube.objects import meta, project_code, volume_retention
from podling.programs.replica.projects.dispatch import ProjectRoutes
from tests.controlplane.controllers.simulated import simulated
from tests.podling.deploy.simulated_projects import DATA, Shop, service
from tests.podling.deploy.users.granted import CI, NAME, signed_in

VOLUME = kinds.PERSISTENT_VOLUME
with_disks = simulated(has_disks=True)


class Site(Shop):
    """The project `shop` with a database, and the project's user who deploys it."""

    @classmethod
    async def deployed(cls, user, folder):
        core = user.client.transport.core
        routes = ProjectRoutes(Layout(folder), core)
        core.hooks.paths.attach({project_code.CONTROL: Lazy(lambda: routes.handle)})
        site = await cls.granted(user)
        await site.deploy(service("db", claims=DATA), service("web"))
        return site

    @classmethod
    async def granted(cls, user):
        token, _ = await accounts.grant(user.client, CI, Terms(30 * 86400))
        return cls(user, await signed_in(user.client.transport, token), NAME)

    @property
    def deleted(self):
        return DeletedVolumes(self.client, "shop", self.said.append)

    async def volume(self):
        return (await self.listed(CLAIM))["data"]["spec"]["volumeName"]

    def volumes(self):
        return {meta.name(each): each for each in self.user.state.of(VOLUME)}

    async def lose_the_claim(self):
        volume = await self.volume()
        await self.client.delete(CLAIM, "data", "shop")
        for pod in self.user.state.of(kinds.POD, "db-"):
            await self.client.delete(kinds.POD, meta.name(pod), "shop")
        await self.until_set_aside(volume)
        return volume

    async def until_set_aside(self, volume):
        await self.user.until(
            "set aside", lambda: volume_retention.of(self.volumes()[volume]).until
        )

    async def until_served_from(self, volume):
        assert await self.volume() == volume
        await self.user.until("the database runs", lambda: self.user.ready("db-"))
        assert volume_retention.of(self.volumes()[volume]).until is None
