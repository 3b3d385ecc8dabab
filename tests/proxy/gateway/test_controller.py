from podling.kube import kinds
from podling.kube.objects import meta
from podling.proxy.gateway import api
from tests.proxy.gateway.cluster import Cluster
from tests.proxy.gateway.objects import (
    gateway,
    gateway_class,
    https,
    listener,
    ref,
    route,
    secret,
    service,
)
from tests.waiting import until

BASIC = ("GatewayClass", "Gateway", "HTTPRoute")
ENTRANCE = service("main-podling")
ROLE = service("podling:gateway") | {"apiVersion": kinds.ROLE.api_version, "kind": "Role"}


def features(found):
    return {one["name"] for one in found.get("status", {}).get("supportedFeatures", ())}


def controllers(found):
    return [one["controllerName"] for one in found["status"]["parents"]]


def granted(found):
    return [name for rule in found.get("rules", ()) for name in rule["resourceNames"]]


async def test_the_class_appears_with_the_crds_and_lists_the_features_of_those_installed(
    cluster: Cluster,
):
    await cluster.install("GatewayClass", "Gateway")
    await cluster.has(gateway_class(), "Accepted", "Accepted")
    assert "GRPCRoute" not in features(await cluster.get(gateway_class()))
    await cluster.install("GRPCRoute")
    await cluster.shows(gateway_class(), lambda one: "GRPCRoute" in features(one), True)


async def test_a_gateway_is_programmed_when_its_service_has_an_address(cluster: Cluster):
    await cluster.install(*BASIC)
    await cluster.create(main := gateway(listener(port=18080)))
    await cluster.has(main, "Programmed", "!AddressNotAssigned")
    assert meta.is_controlled_by(await cluster.get(ENTRANCE), await cluster.get(main))
    balancer = {"loadBalancer": {"ingress": [{"ip": "127.77.0.1"}]}}
    await cluster.patch(ENTRANCE, {"status": balancer}, "status")
    await cluster.has(main, "Programmed", "Programmed")
    expected = [{"type": "IPAddress", "value": "127.77.0.1"}]
    assert (await cluster.get(main))["status"]["addresses"] == expected

    await cluster.patch(main, {"spec": {"gatewayClassName": "other"}})
    await cluster.has(main, "Programmed", "!Pending")
    assert await cluster.get(ENTRANCE)
    await cluster.create(gateway_class("other", "example.com/x"))
    await cluster.shows(ENTRANCE, bool, False)


async def test_a_service_that_is_in_the_way_is_kept_until_its_owner_deletes_it(cluster: Cluster):
    await cluster.install(*BASIC)
    await cluster.create(ENTRANCE)
    before = await cluster.get(ENTRANCE)
    await cluster.create(main := gateway(listener(port=18081)))
    await cluster.has(main, "Programmed", "!AddressNotAssigned")
    assert await cluster.get(ENTRANCE) == before
    await cluster.delete(ENTRANCE)
    await cluster.shows(ENTRANCE, lambda one: bool(meta.controller_of(one)), True)


async def test_a_routes_status_follows_its_backend_and_keeps_the_entries_of_others(
    cluster: Cluster,
):
    await cluster.install(*BASIC)
    await cluster.create(site := route())
    foreign = {"parentRef": ref("main"), "controllerName": "example.com/x", "conditions": []}
    await cluster.patch(site, {"status": {"parents": [foreign]}}, "status")
    await cluster.create(main := gateway(listener(port=18082)))
    await cluster.has(site, "ResolvedRefs", "!BackendNotFound")
    await cluster.create(service())
    await cluster.has(site, "ResolvedRefs", "ResolvedRefs")
    assert controllers(await cluster.get(site)) == ["example.com/x", api.CONTROLLER]
    await cluster.delete(main)
    await cluster.shows(site, controllers, ["example.com/x"])


async def test_nodes_may_read_only_certificates_that_are_referred_to(cluster: Cluster):
    await cluster.install(*BASIC)
    password = secret("password") | {"data": {"word": "eA=="}}
    await cluster.create(secret(), password, secret("unused"))
    await cluster.create(gateway(https("https", "tls", "password", port=18083)))
    await cluster.shows(ROLE, granted, ["tls"])
    await cluster.uninstall("Gateway")
    await cluster.shows(ROLE, bool, False)


async def test_a_status_that_is_due_while_informers_list_again_is_written(cluster: Cluster):
    await cluster.install(*BASIC)
    await cluster.create(gateway(listener(port=18084)), site := route())
    await cluster.has(site, "ResolvedRefs", "!BackendNotFound")
    routes, services = map(cluster.informers.informer, (cluster.kind(site), kinds.SERVICE))
    routes.mark_stale()  # As when this replica's scheduler becomes the leader.
    await cluster.create(service())
    await until(lambda: services.view("default/web"), "the Service")
    cluster.informers.relist()
    await cluster.has(site, "ResolvedRefs", "ResolvedRefs")
