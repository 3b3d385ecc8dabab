"""HTTPRoutes whose parent is a Service."""

from functools import partial

import grpc
import pytest

from podling.kube.objects import meta
from podling.proxy.gateway import api
from podling.proxy.mesh import plans
from podling.proxy.mesh.names import CONTROLLER
from tests.proxy.gateway.objects import namespace, reasons, ref, route, rule, service, stored
from tests.proxy.mesh.world import annotations
from tests.waiting import becomes


def parent(name="web", **fields):
    return ref(name, group="", kind="Service", **fields)


def our_reasons(found):
    entries = (found.get("status") or {}).get("parents", ())
    return [reasons(one) for one in entries if one["controllerName"] == CONTROLLER]


@pytest.mark.ci
async def test_a_route_splits_a_service_without_endpoints_by_header_and_weight(world):
    await world.user.install(api.HTTP_ROUTE)
    for name in ("web", "stable", "canary"):
        await world.service(name)
    await world.endpoint("stable")
    await world.endpoint("canary")
    stable, canary = (partial(ref, name, port=world.port) for name in ("stable", "canary"))
    by_header = {"matches": [{"headers": [{"name": "x-canary", "value": "1"}]}]}
    split = {"backendRefs": [stable(weight=3), canary(weight=1)]}
    made = route(by_header | {"backendRefs": [canary()]}, split, parentRefs=[parent()])
    await world.user.create(made)
    accepted = {"Accepted": "Accepted", "ResolvedRefs": "ResolvedRefs"}
    await world.user.shows(made, our_reasons, [accepted])
    caller = await world.caller()
    await caller.gets(200)
    reached = [world.names[(await caller.seen())["pod"]] for _ in range(60)]
    assert 0 < reached.count("canary") < reached.count("stable")
    assert world.names[(await caller.seen(headers={"x-canary": "1"}))["pod"]] == "canary"
    await world.annotate("canary", allowed_callers="tester")
    await caller.gets(403, headers={"x-canary": "1"})
    await world.user.patch(made, {"spec": {"parentRefs": [ref("main")]}})
    await world.user.shows(made, our_reasons, [])
    await becomes(partial(world.listens, "web"), False)


async def grpc_endpoint(world, name, node):
    async def answer(_request, _context):
        return f"{name} on {node}".encode()

    methods = {"Name": grpc.unary_unary_rpc_method_handler(answer)}
    server = grpc.aio.server(handlers=[grpc.method_handlers_generic_handler("Pod", methods)])
    address = await world.pod(name, node)
    port = server.add_insecure_port(f"{address}:0")
    await server.start()
    world.push_async_callback(server.stop, None)
    await world.publish(name, address, port, node)


@pytest.mark.release
async def test_the_calls_of_one_grpc_channel_reach_every_endpoint_and_follow_a_route(two):
    await two.service("next", port_name="grpc")
    await two.service(port_name="grpc", enabled="true")
    for name, node in (("web", "a"), ("web", "b"), ("next", "b")):
        await grpc_endpoint(two, name, node)
    target = f"{two.addresses['web']}:{two.port}"
    async with grpc.aio.insecure_channel(target, [("grpc.enable_http_proxy", 0)]) as channel:
        call = partial(channel.unary_unary("/Pod/Name"), b"")
        assert {await call() for _ in range(2)} == {b"web on a", b"web on b"}
        await two.user.install(api.GRPC_ROUTE)
        to_next = {"backendRefs": [ref("next", port=two.port)]}
        await two.user.create(route(to_next, kind=api.GRPC_ROUTE, parentRefs=[parent()]))
        await becomes(call, b"next on b")


def planned(made, **values):
    ports = [{"name": "http", "port": 80}, {"name": "db", "port": 5432}]
    web, headless = service(clusterIP="10.0.0.1", ports=ports), service("bare", clusterIP="None")
    web["metadata"]["annotations"] = annotations(**values)
    services = {meta.key(one): one for one in (web, headless)}
    return plans.plan(namespace("default"), services, [stored(made)])


@pytest.mark.parametrize(
    ("to", "backend", "ports", "refused"),
    [
        (parent(), "web", ("http",), []),
        (parent(port=5432), "web", ("db",), []),
        (parent(sectionName="admin"), "web", (), ["NoMatchingParent"]),
        (parent("missing"), "web", (), ["NoMatchingParent"]),
        (parent("bare"), "web", (), ["NoMatchingParent"]),
        (parent("other/web"), "web", (), ["UnsupportedValue"]),
        (parent(), "missing", ("http",), ["BackendNotFound"]),
        (parent(), "bare", ("http",), ["InvalidKind"]),
        (parent(), "other/web", ("http",), ["RefNotPermitted"]),
    ],
)
def test_the_conditions_say_what_a_route_cannot_use(to, backend, ports, refused):
    ((found,),) = planned(route(rule(backend=backend), parentRefs=[to])).parents.values()
    assert found.ports == ports
    assert [one.reason for one in found.conditions if not one.status] == refused


def test_a_rule_keeps_its_own_timeouts_and_takes_the_rest_from_annotations():
    made = route(rule("/own", timeouts={"request": "1s"}), rule("/"), parentRefs=[parent()])
    site = planned(made, timeout="5s", eject_after="3").services["default/web"].sites["http"]
    rules = site.listeners[0].hosts[""]
    assert [(one.timeouts.request, one.ejection.failures) for one in rules] == [(1, 3), (5, 3)]
