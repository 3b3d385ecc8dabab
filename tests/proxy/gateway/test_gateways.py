import pytest

from podling.kube import kinds
from podling.proxy.http_core.table import ClientVerification
from podling.proxy.routes import tls_secrets
from tests.proxy.gateway.objects import (
    AUTHORITY,
    authority,
    custom,
    gateway,
    gateway_class,
    grant,
    https,
    listener,
    reasons,
    ref,
    route,
    secret,
)
from tests.proxy.gateway.world import World

OPEN = {"namespaces": {"from": "All"}}


def listener_set(key: str, *listeners):
    return custom("ListenerSet", key, parentRef=ref("default/main"), listeners=list(listeners))


def test_a_valid_gateway_has_only_true_conditions():
    world = World(gateway(listener(), https()), secret(), route())
    good = {name: name for name in ("Accepted", "Programmed", "ResolvedRefs")}
    assert reasons(world.status()) == good
    assert world.listeners() == [good | {"Conflicted": "!NoConflicts"}] * 2
    assert {port: site.tls for port, site in world.sites().items()} == {80: False, 443: True}


def test_gateways_of_other_classes_are_left_alone():
    world = World(gateway_class("other", "example.com/x"), gateway(gatewayClassName="other"))
    world.put(route())
    assert (world.translation.gateways, world.parents()) == ({}, [])


@pytest.mark.parametrize(
    ("given", "reason"),
    [
        (gateway(listener(protocol="TCP")), "ListenersNotValid"),
        (gateway(infrastructure={"parametersRef": ref("x")}), "InvalidParameters"),
        (gateway(gatewayClassName="tuned"), "InvalidParameters"),
        (gateway(addresses=[{"type": "Hostname", "value": "a.test"}]), "UnsupportedAddress"),
    ],
)
def test_a_gateway_that_is_not_accepted_serves_nothing(given, reason):
    world = World(gateway_class("tuned", parametersRef=ref("x")), given)
    found = reasons(world.status())
    assert (found["Accepted"], found["Programmed"], world.sites()) == (f"!{reason}", "!Invalid", {})


def test_listeners_that_conflict_are_both_refused_and_the_others_are_served():
    world = World(gateway(listener(), https(port=80), listener("third", 81)), secret())
    expected = ["ProtocolConflict", "ProtocolConflict", "!NoConflicts"]
    assert [one["Conflicted"] for one in world.listeners()] == expected
    assert reasons(world.status())["Accepted"] == "ListenersNotValid"
    assert list(world.sites()) == [81]


def test_a_listener_lists_the_kinds_that_it_supports_of_those_it_allows():
    allowed = {"kinds": [{"kind": "GRPCRoute"}, {"kind": "TCPRoute"}]}
    world = World(gateway(listener(allowedRoutes=allowed)), route())
    (status,) = world.status()["listeners"]
    assert [one["kind"] for one in status["supportedKinds"]] == ["GRPCRoute"]
    assert reasons(status)["ResolvedRefs"] == "!InvalidRouteKinds"
    assert world.parents()[0]["Accepted"] == "!NotAllowedByListeners"


def test_a_listener_is_served_once_its_secret_is_valid():
    world = World(gateway(https()))
    mismatched = secret()
    mismatched["data"]["tls.key"] = secret()["data"]["tls.key"]
    for given in ((), (mismatched,)):
        world.put(*given)
        (found,) = world.listeners()
        assert (found["ResolvedRefs"], found["Programmed"]) == (
            "!InvalidCertificateRef",
            "!Invalid",
        )
        assert world.sites() == {}
    world.put(valid := secret())
    assert world.sites()[443].certificates == {"": tls_secrets.certificate(valid)}


def test_a_secret_of_another_namespace_is_not_even_read_without_a_grant():
    world = World(gateway(https("https", "other/tls")), secret("other/tls"))
    assert world.listeners()[0]["ResolvedRefs"] == "!RefNotPermitted"
    assert world.translation.referents() == set()
    world.put(grant("other/g", "Gateway", "Secret"))
    assert world.translation.referents() == {(kinds.SECRET, "other/tls")}
    assert world.listeners()[0]["Programmed"] == "Programmed"


def test_further_certificates_serve_their_names_unless_another_listener_has_them():
    secrets = [secret("a", "a.test"), secret("b", "b.test", "x.own.test"), secret("own")]
    listeners = https("any", "a", "b"), https("own", "own", hostname="*.own.test")
    a, b, own = map(tls_secrets.certificate, secrets)
    found = World(gateway(*listeners), *secrets).sites()[443].certificates
    assert found == {"": a, "a.test": a, "b.test": b, "*.own.test": own}


def test_client_certificates_are_required_on_each_port_as_configured():
    validation = {"caCertificateRefs": [ref("ca")]}
    lenient = {"validation": validation | {"mode": "AllowInsecureFallback"}}
    frontend = {"default": {"validation": validation}, "perPort": [{"port": 444, "tls": lenient}]}
    world = World(gateway(https(), https("b", port=444), tls={"frontend": frontend}), secret())
    assert world.sites() == {}
    assert world.listeners()[0]["Accepted"] == "!NoValidCACertificate"
    world.put(authority())
    assert {port: site.client_verification for port, site in world.sites().items()} == {
        443: ClientVerification(AUTHORITY.pem),
        444: ClientVerification(AUTHORITY.pem, optional=True),
    }
    assert "InsecureFrontendValidationMode" in reasons(world.status())


def test_a_listener_set_needs_the_gateways_consent():
    extra = listener_set("team/extra", listener(port=81))
    world = World(gateway(), extra)
    assert reasons(world.status("team/extra", "ListenerSet"))["Accepted"] == "!NotAllowed"
    assert list(world.sites()) == [80]
    world.put(gateway(allowedListeners=OPEN))
    assert reasons(world.status("team/extra", "ListenerSet"))["Programmed"] == "Programmed"
    assert (list(world.sites()), world.status()["attachedListenerSets"]) == ([80, 81], 1)


def test_a_listener_set_cannot_take_a_host_from_the_gateway_or_an_older_set():
    world = World(
        gateway(allowedListeners=OPEN),
        listener_set("z/old", listener("all"), listener("shop", hostname="shop.test")),
        listener_set("a/new", listener("shop", hostname="shop.test")),
        route(key="z/site", parentRefs=[ref("old", kind="ListenerSet", sectionName="shop")]),
        route(key="a/site", parentRefs=[ref("new", kind="ListenerSet")]),
    )
    accepted = [one["Accepted"] for one in world.listeners("z/old", "ListenerSet")]
    assert accepted == ["!HostnameConflict", "Accepted"]
    assert reasons(world.status("a/new", "ListenerSet"))["Accepted"] == "!ListenersNotValid"
    own, shop = world.sites()[80].listeners
    assert (own.hosts, [one.name for one in shop.hosts["shop.test"]]) == ({}, ["httproute/z/site"])
