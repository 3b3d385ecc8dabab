"""Endpoints from pods, and EndpointSlices from the Endpoints that people write."""

from podling.controlplane.controllers.services import endpoints_mirroring, endpoints_objects
from podling.controlplane.controllers.services.endpoints_mirroring import plan_mirror
from podling.controlplane.controllers.services.endpoints_objects import plan_endpoints
from podling.kube import kinds
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from tests.controlplane.controllers.objects import metadata, pod, service
from tests.controlplane.controllers.world import World, running


def made(obj: Object, *pods: Object) -> Object:
    """The Endpoints of a Service with these pods."""
    return plan_endpoints(obj, pods, None)


def test_endpoints_list_ready_and_unready_pods() -> None:
    found = made(service(), pod("a"), pod("b", ready=False), pod("c", deleting=True))
    (subset,) = found["subsets"]
    assert [one["targetRef"]["name"] for one in subset["addresses"]] == ["a"]
    assert [one["targetRef"]["name"] for one in subset["notReadyAddresses"]] == ["b"]
    assert subset["ports"] == [{"name": "http", "port": 8080, "protocol": "TCP"}]
    assert meta.labels(found) == {"endpoints.kubernetes.io/managed-by": "endpoint-controller"}


def test_endpoints_that_are_right_stay_and_others_are_put_right() -> None:
    web, pods = service(), [pod("a")]
    right = plan_endpoints(web, pods, None)
    assert plan_endpoints(web, pods, right) == right
    assert plan_endpoints(web, pods, {**right, "subsets": []}) == right


def test_endpoints_have_a_thousand_addresses_at_most() -> None:
    found = made(service(), *(pod(f"p{number}") for number in range(1001)))
    assert len(found["subsets"][0]["addresses"]) == endpoints_objects.CAPACITY
    assert meta.annotations(found)["endpoints.kubernetes.io/over-capacity"] == "truncated"


def test_each_port_is_in_one_subset() -> None:
    web = service(ports=[{"port": 1, "targetPort": "named"}, {"port": 2}])
    both = pod("a", containers=[{"ports": [{"name": "named", "containerPort": 1}]}])
    subsets = made(web, both, pod("b"))["subsets"]
    assert [(len(each["ports"]), len(each["addresses"])) for each in subsets] == [(1, 1), (1, 2)]


def written(*subsets: Object) -> Object:
    header = {"apiVersion": "v1", "kind": "Endpoints", "metadata": metadata("web")}
    return {**header, "subsets": list(subsets)}


def test_each_family_and_set_of_ports_has_a_slice() -> None:
    ports = [{"name": "http", "port": 80, "protocol": "TCP"}]
    addresses = [{"ip": "10.0.0.1"}, {"ip": "fd00::1"}]
    unready = [{"ip": "10.0.0.2"}]
    found = written({"addresses": addresses, "notReadyAddresses": unready, "ports": ports})
    slices, events = plan_mirror(found)
    assert [
        (one["addressType"], [(x["addresses"][0], x["conditions"]) for x in one["endpoints"]])
        for one in slices
    ] == [
        ("IPv4", [("10.0.0.1", {"ready": True}), ("10.0.0.2", {"ready": False})]),
        ("IPv6", [("fd00::1", {"ready": True})]),
    ]
    assert not events
    assert slices[0]["metadata"]["generateName"] == "web-"
    assert plan_mirror(found) == (slices, events)


def test_what_is_not_mirrored_is_said() -> None:
    many = [{"ip": f"10.0.{n // 250}.{n % 250}"} for n in range(endpoints_mirroring.CAPACITY + 2)]
    slices, events = plan_mirror(written({"addresses": [{"ip": "010.0.0.1"}, *many]}))
    assert len(slices[0]["endpoints"]) == endpoints_mirroring.CAPACITY
    assert [reason for reason, _ in events] == ["InvalidIPAddress", "TooManyAddressesToMirror"]


async def until_mirrored(world: World, *addresses: str) -> None:
    async def holds() -> bool:
        found = await world.list(kinds.ENDPOINT_SLICE)
        mirrored = [one for one in found if meta.labels(one).get("of") == "people"]
        return [x["addresses"][0] for one in mirrored for x in one["endpoints"]] == [*addresses]

    await world.until(f"the slices have {addresses}", holds)


async def test_slices_follow_endpoints_that_people_write() -> None:
    async with running() as world:
        spec = {"ports": [{"port": 5}]}
        await world.make(kinds.SERVICE, {"metadata": {"name": "db"}, "spec": spec})
        subsets = [{"addresses": [{"ip": "10.0.0.1"}], "ports": [{"port": 5}]}]
        body = {"metadata": {"name": "db", "labels": {"of": "people"}}, "subsets": subsets}
        await world.make(kinds.ENDPOINTS, body)
        await until_mirrored(world, "10.0.0.1")
        subsets = [{"addresses": [{"ip": "10.0.0.2"}], "ports": [{"port": 5}]}]
        await world.patch(kinds.ENDPOINTS, "db", {"subsets": subsets})
        await until_mirrored(world, "10.0.0.2")
        await world.client.delete(kinds.SERVICE, "db", "default")
        await until_mirrored(world)
        await world.until("they go with it", lambda: world.gone(kinds.ENDPOINTS, "db"))


async def test_endpoints_come_and_go_with_their_service() -> None:
    async with running() as world:
        spec = {"selector": {"app": "web"}, "ports": [{"port": 80}]}
        await world.make(kinds.SERVICE, {"metadata": {"name": "web"}, "spec": spec})

        async def exists() -> bool:
            return not await world.gone(kinds.ENDPOINTS, "web")

        await world.until("there are Endpoints", exists)
        await world.client.delete(kinds.SERVICE, "web", "default")
        await world.until("they are gone", lambda: world.gone(kinds.ENDPOINTS, "web"))
