"""Builds the objects of running services, and serves them from an API server
without controllers.
"""

import contextlib
from types import SimpleNamespace

from podling.aiokit.system.ids import random_uuid
from podling.deploy.model import Port, Service
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.client.transport import HttpResponse, TransportError
from podling.kube.objects import meta
from podling.kube.objects.timestamps import format_time
from podling.tools.simulate.api_link import ApiLink
from tests.lean_api import LeanApiServer
from tests.podling.deploy import made_projects
from tests.podling.deploy.simulated_projects import Shop

NOW = 1_800_000_000


def deployment(name="web", *ports, **fields):
    ports = [Port(each, is_published=True) for each in ports or [8000]]
    made = made_projects.objects(Service(name, "app", ports=ports, **fields), images={".": "code"})
    return next(each for each in made if each["kind"] == "Deployment")


def running(name="web", uid="new", *, up=60, ready=True, restarts=0, events=()):
    """Return a running service's objects by kind. Each of `events` is (reason, age[, message])."""
    made, since = deployment(name), format_time(NOW - up)
    made["metadata"]["uid"] = name
    made["status"] = {"replicas": 1, "updatedReplicas": 1, "availableReplicas": int(ready)}
    owner = {"uid": f"{name}-set", "ownerReferences": [meta.controller_reference(made)]}
    replica_set = made | {"kind": "ReplicaSet", "metadata": made["metadata"] | owner}
    own = {
        "name": f"{name}-x7",
        "uid": uid,
        "ownerReferences": [meta.controller_reference(replica_set)],
    }
    pod = made["spec"]["template"] | {"metadata": made["spec"]["template"]["metadata"] | own}
    pod["status"] = {
        "conditions": [{"type": "Ready", "status": str(ready), "lastTransitionTime": since}],
        "containerStatuses": [
            {"restartCount": restarts, "state": {"running": {"startedAt": since}}}
        ],
    }
    involved = {"involvedObject": {"uid": uid}}
    warnings = [
        involved
        | {"reason": reason, "lastTimestamp": format_time(NOW - age), "message": "".join(text)}
        for reason, age, *text in events
    ]
    listed = {kinds.DEPLOYMENT: [made], kinds.REPLICA_SET: [replica_set], kinds.POD: [pod]}
    return listed | {kinds.EVENT: warnings}


class Programs(ApiLink):
    """A transport that fakes the logs and HTTP answers of pods, as a test sets them."""

    status = 200
    """The HTTP status with which the pods answer, or 0 if they do not answer."""
    log = previous_log = ""

    async def request(self, request, *, timeout):
        if request.path.endswith("/log"):
            query = request.query
            text = self.previous_log if query.get("previous") == "true" else self.log
            end = "".join(text.splitlines(keepends=True)[-int(query.get("tailLines", 0)) :])
            return HttpResponse(200, {}, end.encode()[: int(query.get("limitBytes", len(end)))])
        return await super().request(request, timeout=timeout)

    async def stream(self, request, *, timeout):
        assert request.path.endswith(":8000/proxy/")
        if not self.status:
            raise TransportError("there is no answer")
        return EmptyAnswer(self.status)


class EmptyAnswer:
    def __init__(self, status):
        self.status, self.headers = status, {}

    async def __aiter__(self):
        yield b""

    async def close(self):
        pass


@contextlib.asynccontextmanager
async def served_shop(*services, **programs):
    """Yield a `Shop` whose API server has these results of `running`.

    The keyword arguments set the attributes of its `Programs`.
    """
    async with LeanApiServer(lambda: NOW, random_uuid) as api:
        vars(link := Programs(api)).update(programs)
        shop = Shop(SimpleNamespace(client=Client(link, user_agent="test"), clock=lambda: NOW))
        shop.programs = link
        await Client(api, user_agent="test").create(kinds.NAMESPACE, {"metadata": {"name": "shop"}})
        for kind, listed in (item for each in services for item in each.items()):
            for each in listed:
                metadata = {"name": "a", "namespace": "shop", "creationTimestamp": format_time(NOW)}
                await api.store(kind, each | {"metadata": metadata | each.get("metadata", {})})
        yield shop
