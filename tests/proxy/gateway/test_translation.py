import pytest

from podling.proxy.gateway import hostnames
from tests.proxy.gateway.objects import (
    custom,
    gateway,
    listener,
    namespace,
    ref,
    route,
    rule,
    service,
    stored,
)
from tests.proxy.gateway.world import World


@pytest.mark.parametrize(
    ("of_listener", "of_route", "expected"),
    [
        ("", [], ("",)),
        ("", ["a.test", "*.b.test"], ("a.test", "*.b.test")),
        ("*.test", [], ("*.test",)),
        ("*.a.test", ["a.test", "x.y.a.test", "xa.test", "*.test"], ("x.y.a.test", "*.a.test")),
        ("a.test", ["*.test", "a.test", "b.test"], ("a.test",)),
    ],
)
def test_a_route_serves_the_hosts_that_it_shares_with_a_listener(of_listener, of_route, expected):
    assert hostnames.intersect(of_listener, of_route) == expected


@pytest.mark.parametrize(
    ("given", "reason"),
    [
        (route(parentRefs=[ref("main", sectionName="other")]), "NoMatchingParent"),
        (route(parentRefs=[ref("main", port=81)]), "NoMatchingParent"),
        (route(hostnames=["b.test"]), "NoMatchingListenerHostname"),
        (route(key="other/site"), "NotAllowedByListeners"),
    ],
)
def test_a_route_that_does_not_attach_is_told_why(given, reason):
    world = World(gateway(listener(hostname="a.test")), given)
    assert world.parents(f"{given['metadata']['namespace']}/site")[0]["Accepted"] == f"!{reason}"
    assert world.rules("a.test") == []


def test_parents_that_are_services_or_missing_get_no_entry():
    parents = [ref("main", kind="Service", group=""), ref("missing")]
    assert World(gateway(), route(parentRefs=parents)).parents() == []


def test_a_route_that_names_a_listener_twice_attaches_once():
    world = World(gateway(), route(parentRefs=[ref("main"), ref("main", sectionName="http")]))
    assert (len(world.parents()), len(world.rules())) == (2, 1)
    assert world.status()["listeners"][0]["attachedRoutes"] == 1


def test_routes_follow_the_labels_of_their_namespace():
    allowed = {"namespaces": {"from": "Selector", "selector": {"matchLabels": {"open": "yes"}}}}
    world = World(gateway(listener(allowedRoutes=allowed)), namespace("team"), route(key="team/a"))
    assert world.rules() == []
    world.put(namespace("team", open="yes"))
    assert len(world.rules()) == 1
    world.put(namespace("team"))
    assert world.rules() == []


def test_gateways_of_one_name_in_two_namespaces_share_nothing():
    theirs = route(key="other/site", parentRefs=[ref("main")])
    world = World(gateway(), gateway(key="other/main"), route(), theirs)
    assert [one.name for one in world.rules()] == ["httproute/default/site"]
    (other,) = world.sites("other/main")[80].listeners[0].hosts[""]
    assert other.name == "httproute/other/site"


def test_a_change_translates_only_the_routes_that_depend_on_it():
    world = World(gateway(), route(rule("/kept"), key="kept"), route(rule(backend="late")))
    kept = world.rules()[0]
    assert world.put(service("unused")) == (set(), set())
    assert world.put(service("late")) == ({"default/main"}, {("HTTPRoute", "default/site")})
    assert world.parents()[0]["ResolvedRefs"] == "ResolvedRefs"
    world.put(gateway(listener(), listener("more", 81)))
    assert world.remove(route()).gateways == {"default/main"}
    (remaining,) = world.rules()
    assert remaining is kept
    assert not world.translation.touch("Service", "default/late")


def test_a_new_status_is_no_change():
    translation, given = World(gateway()).translation, stored(route())
    assert translation.put("HTTPRoute", "default/site", given)
    assert not translation.put("HTTPRoute", "default/site", given | {"status": {"parents": []}})


def test_malformed_objects_harm_no_others():
    world = World(
        gateway(),
        gateway(key="broken", listeners=[{"name": "no port"}]),
        custom("ListenerSet", "broken", parentRef=ref("main")),
        gateway(key="classless", gatewayClassName=[]),
        custom("ListenerSet", "parentless", parentRef="main"),
        route(key="broken", rules=["text"]),
        route(),
    )
    assert [one.name for one in world.rules()] == ["httproute/default/site"]
