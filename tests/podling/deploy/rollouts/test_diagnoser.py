"""What a deploy learns from the diagnosis."""

from types import SimpleNamespace

from podling.aiokit.system.ids import random_uuid
from podling.deploy.rollouts.diagnoser import Diagnoser
from podling.kube import kinds
from podling.kube.client.client import Client
from tests.lean_api import LeanApiServer
from tests.podling.deploy.simulated_projects import Shop
from tests.podling.diagnosis.cluster_picture import NOW, made
from tests.podling.diagnosis.network.shop import app, node


async def test_a_failing_readiness_probe_is_diagnosed_even_if_the_pod_may_still_be_starting():
    _, pod = app("web", ready=False, up=60, readinessProbe={"httpGet": {"port": 80}})
    async with LeanApiServer(lambda: NOW, random_uuid) as api:
        await api.store(kinds.NAMESPACE, made("Namespace", "shop", namespace=""))
        await api.store(kinds.NODE, node())
        await api.store(kinds.POD, pod)
        client = Client(api, user_agent="test")
        target = Shop(SimpleNamespace(client=client, clock=lambda: NOW))
        (found,) = await Diagnoser(client, "shop", target).findings()
    assert (found.cause, found.excuse) == ("readiness-probe", "starting")
