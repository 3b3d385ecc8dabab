"""What every cluster has, whatever people delete."""

import asyncio
import copy
from contextlib import AsyncExitStack
from dataclasses import replace

import pytest

from podling.cluster.identity.certificates import Authority
from podling.controlplane.apiserver.aggregation.front_proxy import FrontProxy
from podling.controlplane.apiserver.bootstrap import published_objects
from podling.controlplane.apiserver.storage.memory_storage import MemoryStorage
from tests.controlplane.apiserver.api import CONFIG, NOW, PATIENCE, TOKEN_KEY, Api, running_api

pytestmark = pytest.mark.whole_api

SERVICE = "/api/v1/namespaces/default/services/kubernetes"
SYSTEM_CONFIG_MAPS = "/api/v1/namespaces/kube-system/configmaps"
AUTHENTICATION = f"{SYSTEM_CONFIG_MAPS}/extension-apiserver-authentication"


async def until_there(api: Api, path: str) -> None:
    async with asyncio.timeout(PATIENCE):
        while True:
            if (await api.get(path)).status == 200:
                return
            await asyncio.sleep(0.005)


async def test_the_service_of_the_api_itself_comes_back_with_its_address() -> None:
    async with running_api(config=replace(CONFIG, bootstrap_seconds=0.01)) as api:
        before = (await api.get(SERVICE)).json
        assert (await api.delete(SERVICE)).status == 200
        await until_there(api, SERVICE)
        after = (await api.get(SERVICE)).json
        assert after["spec"]["clusterIP"] == before["spec"]["clusterIP"]
        assert after["metadata"]["uid"] != before["metadata"]["uid"]


async def test_namespaces_that_the_system_lives_in_cannot_be_deleted(api: Api) -> None:
    for name in ("default", "kube-system", "kube-public", "kube-node-lease"):
        reply = await api.delete(f"/api/v1/namespaces/{name}")
        assert (reply.status, reply.json["reason"]) == (403, "Forbidden")


async def test_a_cluster_has_its_priorities_flows_and_the_network_of_its_services(api: Api) -> None:
    flows = "/apis/flowcontrol.apiserver.k8s.io/v1"
    for path in (
        "/apis/scheduling.k8s.io/v1/priorityclasses/system-node-critical",
        f"{flows}/prioritylevelconfigurations/catch-all",
        f"{flows}/flowschemas/exempt",
        f"{flows}/flowschemas/global-default",
        "/apis/networking.k8s.io/v1/servicecidrs/kubernetes",
    ):
        await until_there(api, path)


@pytest.mark.parametrize(
    ("path", "name"),
    [
        ("/api/v1/namespaces", "kube-public"),
        ("/apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations", "workload-low"),
        ("/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas", "service-accounts"),
        ("/apis/storage.k8s.io/v1/storageclasses", "podling-local"),
        ("/apis/rbac.authorization.k8s.io/v1/clusterroles", "view"),
    ],
)
async def test_what_the_server_made_itself_is_as_if_it_had_been_requested(
    api: Api, path: str, name: str
) -> None:
    await until_there(api, f"{path}/{name}")
    made = (await api.get(f"{path}/{name}")).json
    again = copy.deepcopy(made)
    again["metadata"] = {"name": "again"}
    requested = (await api.post(f"{path}?dryRun=All", again)).json
    assert "uid" in made["metadata"]
    assert made["metadata"]["managedFields"][0]["manager"] == "kube-apiserver"
    for obj in (made, requested):
        del obj["metadata"]
        obj.get("status", {}).pop("conditions", None)  # A requested one gets them a moment later.
    assert requested == made


@pytest.mark.ci
async def test_servers_that_start_together_make_the_first_objects_once() -> None:
    storage, path = MemoryStorage(), "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas"
    async with AsyncExitStack() as stack:
        servers = [stack.enter_async_context(running_api(storage)) for _ in range(3)]
        apis = await asyncio.gather(*servers)
        for api in apis:
            await until_there(api, f"{path}/exempt")
        first, *others = [(await api.get(path)).json["items"] for api in apis]
        assert all(items == first for items in others)


def certificate(content):
    return f"-----BEGIN CERTIFICATE-----\n{content}\n-----END CERTIFICATE-----\n"


async def test_the_client_ca_is_published_without_a_key_from_the_same_file():
    pem = certificate("b25l") + TOKEN_KEY.decode() + certificate("dHdv")
    async with running_api(config=replace(CONFIG, client_ca=pem)) as api:
        await until_there(api, AUTHENTICATION)
        data = (await api.get(AUTHENTICATION)).json["data"]
        assert data == {"client-ca-file": certificate("b25l") + certificate("dHdv")}


async def test_a_stored_client_ca_is_replaced_by_the_current_one():
    storage, new = MemoryStorage(), certificate("bmV3")
    async with running_api(storage, config=replace(CONFIG, client_ca=certificate("b2xk"))) as api:
        await until_there(api, AUTHENTICATION)
        await api.patch(AUTHENTICATION, {"data": {"other": "stays"}})
    async with (
        running_api(storage, config=replace(CONFIG, client_ca=new)) as api,
        asyncio.timeout(PATIENCE),
    ):
        while True:
            data = (await api.get(AUTHENTICATION)).json["data"]
            if data["client-ca-file"] == new:
                break
            await asyncio.sleep(0.005)
    assert data["other"] == "stays"


def test_a_front_proxy_ca_that_another_machine_signed_is_kept_while_it_is_valid():
    def signed(secret, now=NOW):
        return Authority.of_secret("front-proxy-ca", secret, lambda: now).pem.decode()

    own = signed(b"a")
    (wanted,) = published_objects.client_ca("", FrontProxy(client_ca=own), lambda: NOW)
    assert wanted.obj["data"]["requestheader-client-ca-file"] == own
    assert wanted.obj["data"]["requestheader-username-headers"] == '["X-Remote-User"]'
    assert wanted.is_same(signed(b"a"), own)
    for stored in (signed(b"b"), own + signed(b"b"), ""):
        assert not wanted.is_same(stored, own)
    renewed = signed(b"a", NOW * 10)
    (later,) = published_objects.client_ca("", FrontProxy(client_ca=renewed), lambda: NOW * 10)
    assert not later.is_same(own, renewed)


async def test_token_tracking_has_the_date_of_the_first_start(api):
    path = f"{SYSTEM_CONFIG_MAPS}/kube-apiserver-legacy-service-account-token-tracking"
    await until_there(api, path)
    assert (await api.get(path)).json["data"] == {"since": "2023-11-14"}
    assert (await api.get(AUTHENTICATION)).status == 404  # This server has no client CA.


async def test_built_in_groups_have_local_api_services(api):
    path = "/apis/apiregistration.k8s.io/v1/apiservices"
    await until_there(api, f"{path}/v1.")
    found = {each["metadata"]["name"]: each for each in (await api.get(path)).json["items"]}
    assert found["v1."]["spec"] == {
        "version": "v1",
        "groupPriorityMinimum": 18000,
        "versionPriority": 1,
    }
    assert {"v1.apps", "v2.autoscaling", "v1.authorization.k8s.io"} < found.keys()
    assert not {"v1.apiregistration.k8s.io", "v1beta1.metrics.k8s.io"} & found.keys()
    for name, each in found.items():
        (condition,) = each["status"]["conditions"]
        assert (condition["status"], condition["reason"]) == ("True", "Local")
        assert each["metadata"]["labels"] == {
            "kube-aggregator.kubernetes.io/automanaged": "onstart"
        }
        assert (await api.put(f"{path}/{name}", each)).json["metadata"] == each["metadata"]
