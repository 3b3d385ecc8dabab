from podling.controlplane.apiserver.frontends.inprocess_transport import InProcessTransport
from podling.kube import kinds
from podling.kube.client import discovery
from podling.kube.client.client import Client
from podling.kube.kinds import Kind
from tests.controlplane.apiserver.api import ADMIN, running_api
from tests.controlplane.apiserver.custom_resources.definitions import define


async def test_every_kind_that_is_served_is_found_custom_ones_too() -> None:
    async with running_api() as api:
        client = Client(InProcessTransport(api.core.handler.handle, ADMIN), user_agent="test")
        served = await discovery.served_kinds(client)
        found = [each.kind for each in served if "delete" in each.verbs]
        assert set(found) == set(kinds.STORED)
        of_autoscaling = [kind.version for kind in found if kind.group == "autoscaling"]
        assert of_autoscaling == ["v2", "v1"]

        await define(api)
        custom = Kind("stable.example.com", "v1", "Crontab", "crontabs", namespaced=True)
        added = [each for each in await discovery.served_kinds(client) if each.kind == custom]
        assert added[0].verbs >= {"delete", "list", "watch"}
