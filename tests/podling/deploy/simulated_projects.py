"""Helpers that deploy on a simulated cluster, where an image's name decides how its pods behave."""

from podling.deploy import own_objects
from podling.deploy.model import Claim, Port, Service
from podling.deploy.releaser import Releaser
from podling.deploy.releases.history import History
from podling.deploy.releases.release import Summary
from podling.deploy.rollouts.project_objects import look
from podling.deploy.settings import Recipe
from podling.kube import kinds
from podling.kube.objects import meta
from podling.tools.simulate.cluster.machines import EXIT_CODES, MISSING_IMAGE, RUNS_FOR
from tests.podling.deploy import made_projects

TOO_BIG = {"requests": {"cpu": "10000"}}
DATA = [Claim("data", "/data", is_written=True)]


def service(name, version="1", port=80, image="app", **settings):
    ports = [Port(port, is_published=True)] if port else []
    recipe = Recipe(files=[{"V": version}], is_own_code=image == "app")
    return Service(name, image, recipe=recipe, ports=ports, **settings)


def broken(name, **settings):
    return service(name, "2", image=MISSING_IMAGE, **settings)


def job(version="1", **settings):
    return service("migrate", version, port=0, is_job=True, **settings)


class Shop:
    """Deploys and inspects the project `shop`. It also acts as the `Target` of its own deploys."""

    machine_count = 1

    def __init__(self, user, client=None, name="admin"):
        self.user, self.client, self.said = user, client or user.client, []
        self.now, self.username = user.clock, lambda: name

    def command(self, group, verb, *words):
        return " ".join(("podling", group, verb, "--context", "far", *words))

    def salt(self):
        return b"salt"

    def machines(self):
        return {}

    def replica_machines(self):
        return self.machine_count

    def aimed(self, diagnosis):
        return diagnosis

    def is_stand_in(self, image, image_id):
        return False

    def releaser(self, timeout=60):
        return Releaser(self.client, self, "shop", timeout, self.said.append)

    async def deploy(self, *services, seconds=1, code=0, timeout=60, ending=(), domains=()):
        def draft(drafts):
            project = made_projects.project(*services)._replace(domains=domains)
            made = drafts.deploy(project, {}, Summary(""))
            for each in made.release.objects:
                if each["kind"] == "Job" or (
                    each["kind"] == "Deployment" and meta.name(each) in ending
                ):
                    notes = {RUNS_FOR: str(seconds), EXIT_CODES: str(code)}
                    each["spec"]["template"]["metadata"].setdefault("annotations", {}).update(notes)
            return made

        releaser = self.releaser(timeout)
        await releaser.create_namespace()
        return (await releaser.release(draft)).number

    async def rollback(self, number=None, downgraded=()):
        return await self.releaser().release(lambda drafts: drafts.rollback(number, downgraded))

    async def env(self, *unset, **values):
        return await self.releaser().release(lambda drafts: drafts.env(values, unset))

    async def down(self, *, with_volumes=False):
        return await self.releaser().take_down(lambda _: None, with_volumes=with_volumes)

    async def history(self):
        return History(await look(self.user.client, "shop"))

    async def outcomes(self):
        return {each.number: each.outcome for each in (await self.history()).releases}

    async def listed(self, kind):
        return {meta.name(each): each for each in (await self.user.client.list(kind, "shop")).items}

    async def running(self):
        """Return the specs and labels of the objects that undoing a failed release must restore."""
        kept = kinds.DEPLOYMENT, kinds.SERVICE, kinds.POD_DISRUPTION_BUDGET, kinds.REPLICA_SET
        found = [await self.listed(kind) for kind in kept]
        return [
            {name: (it["spec"], meta.labels(it)) for name, it in each.items()} for each in found
        ]

    async def container(self, name):
        return own_objects.container((await self.listed(kinds.DEPLOYMENT))[name])

    def pods(self, name=""):
        """Return the UIDs of the pods that are not being deleted."""
        found = self.user.state.of(kinds.POD, name)
        return {meta.uid(each) for each in found if not meta.is_deleting(each)}
