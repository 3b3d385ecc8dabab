"""A Service whose manifest is sent again, as it was or changed, keeps what it has been given."""

import random

import pytest

from podling.controlplane.apiserver.allocators.node_ports import NodePorts
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.allocators.services import SERVICES, claimed, service
from tests.controlplane.apiserver.api import Api

PATH = f"{SERVICES}/s"
TYPES: dict[str, Object] = {
    "ClusterIP": {},
    "NodePort": {},
    "LoadBalancer": {"externalTrafficPolicy": "Local"},
    "ExternalName": {"externalName": "example.com"},
}


def node_ports(obj: Object) -> list[int | None]:
    return [port.get("nodePort") for port in obj["spec"]["ports"]]


async def used_ports(api: Api) -> set[int]:
    return await NodePorts(api.storage, random.Random(1)).used()


async def send(api: Api, verb: str, **spec: object) -> Object:
    manifest = {"apiVersion": "v1", "kind": "Service", **service("s", **spec)}
    reply = await getattr(api, verb)(PATH, manifest)
    assert reply.status in (200, 201), reply.json["message"]
    sent: Object = reply.json
    return sent


@pytest.mark.parametrize("verb", ["put", "apply", "patch"])
async def test_every_type_becomes_every_other_and_holds_only_what_it_needs(
    api: Api, verb: str
) -> None:
    await send(api, "apply")
    for name in (each for first in TYPES for second in TYPES for each in (first, second)):
        sent = await send(api, verb, type=name, **TYPES[name])
        spec, has_ports = sent["spec"], name in ("NodePort", "LoadBalancer")
        for field in ("clusterIP", "clusterIPs", "ipFamilies", "internalTrafficPolicy"):
            assert (field in spec) is (name != "ExternalName"), field
        assert await claimed(api) == set(spec.get("clusterIPs", ()))
        ports = {*node_ports(sent), spec.get("healthCheckNodePort")} - {None}
        assert len(ports) == has_ports + (name == "LoadBalancer")
        assert await used_ports(api) == ports
        assert (await send(api, verb, type=name, **TYPES[name]))["spec"] == spec


@pytest.mark.parametrize("verb", ["put", "apply", "patch"])
async def test_a_port_keeps_its_node_port_when_its_number_changes(api: Api, verb: str) -> None:
    before = await send(api, "apply", type="NodePort", ports=[{"name": "web", "port": 80}])
    after = await send(api, verb, type="NodePort", ports=[{"name": "web", "port": 8080}])
    assert node_ports(after) == node_ports(before)


async def test_a_node_port_moves_to_another_port(api: Api) -> None:
    a, b = {"name": "a", "port": 80}, {"name": "b", "port": 81}
    await send(api, "put", type="NodePort", ports=[a | {"nodePort": 30080}, b])
    moved = await send(api, "put", type="NodePort", ports=[a, b | {"nodePort": 30080}])
    drawn, requested = node_ports(moved)
    assert drawn != requested == 30080
    assert await used_ports(api) == {drawn, requested}


async def test_node_ports_go_with_the_type_unless_they_are_new(api: Api) -> None:
    await send(api, "put", type="NodePort", ports=[{"port": 80, "nodePort": 30080}])
    new = await api.put(PATH, service("s", ports=[{"port": 80, "nodePort": 30081}]))
    assert "may not be used when `type` is 'ClusterIP'" in new.json["message"]
    edited = await send(api, "put", ports=[{"port": 8080, "nodePort": 30080}])
    assert node_ports(edited) == [None]
    assert await used_ports(api) == set()


async def test_the_other_protocol_of_a_port_shares_the_node_port_that_is_requested(
    api: Api,
) -> None:
    udp = {"name": "udp", "port": 53, "protocol": "UDP"}
    ports = [udp, {"name": "tcp", "port": 53, "nodePort": 30053}]
    assert node_ports(await send(api, "put", type="NodePort", ports=ports)) == [30053, 30053]


async def test_a_policy_for_families_that_is_left_out_stays(api: Api) -> None:
    await send(api, "put", ipFamilyPolicy="PreferDualStack")
    assert (await send(api, "put"))["spec"]["ipFamilyPolicy"] == "PreferDualStack"


@pytest.mark.parametrize("address", ["None", "127.9.0.11"])
async def test_a_patch_of_the_address_is_told_that_it_may_not_change(
    api: Api, address: str
) -> None:
    await send(api, "put")
    reply = await api.patch(PATH, {"spec": {"clusterIP": address}})
    assert reply.json["message"].endswith("may not change once set")


@pytest.mark.parametrize(
    "spec",
    [{"clusterIP": "1.1.1.1"}, {"type": "NodePort", "ports": [{"port": 80, "nodePort": 30080}]}],
)
async def test_a_dry_run_is_refused_what_cannot_be_allocated(api: Api, spec: Object) -> None:
    await send(api, "put", type="NodePort", ports=[{"port": 80, "nodePort": 30080}])
    tried = await api.post(f"{SERVICES}?dryRun=All", service("t", **spec))
    assert tried.status == 422
    assert tried.json == (await api.post(SERVICES, service("t", **spec))).json
