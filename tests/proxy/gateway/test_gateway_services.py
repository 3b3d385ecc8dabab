import re

import pytest

from podling.proxy.gateway import gateway_services
from tests.proxy.gateway.objects import gateway, listener, service
from tests.proxy.gateway.world import World


def read(*listeners, **spec):
    return World(gateway(*listeners, **spec)).translation.gateways["default/main"]


def assigned(made, address="10.0.0.1"):
    return made | {"status": {"loadBalancer": {"ingress": [{"ip": address}]}}}


def test_every_gateway_gets_a_valid_name_of_its_own():
    names = ["main", "a.b", "a-b", "1st", "x" * 55, "x" * 56, "x" * 253]
    found = [gateway_services.service_key(f"shop/{name}") for name in names]
    assert (found[0], len(set(found))) == ("shop/main-podling", len(names))
    assert all(re.fullmatch("shop/[a-z][a-z0-9-]{,62}", key) for key in found)


def test_the_service_follows_the_listeners_and_outlasts_the_last_valid_one():
    made = gateway_services.plan(read(), None, "v1")
    assert gateway_services.plan(read(), made, "v1") is None
    grown = gateway_services.plan(read(listener(), listener("b", 81)), made, "v1")
    assert [one["port"] for one in grown["spec"]["ports"]] == [80, 81]
    assert gateway_services.plan(read(listener(protocol="UDP")), made, "v1") is None


def test_a_service_of_somebody_else_is_never_touched():
    theirs = assigned(service("main-podling"))
    assert gateway_services.plan(read(), theirs, "v1") is None
    assert gateway_services.addresses(read().own.source, theirs) == []
    assert "does not belong" in gateway_services.programmed(read(), theirs, "").message


def test_an_orphaned_service_is_adopted():
    made = gateway_services.plan(read(), None, "v1")
    orphan = made | {"metadata": made["metadata"] | {"ownerReferences": []}}
    assert gateway_services.plan(read(), orphan, "v1") == made


def test_labels_and_annotations_are_copied_and_withdrawn_and_those_of_others_are_kept():
    plain = gateway_services.plan(read(), None, "v1")
    labels = {"team": "a", gateway_services.NAME_LABEL: "wrong"}
    described = read(infrastructure={"labels": labels, "annotations": {"note": "b"}})
    made = gateway_services.plan(described, plain, "v1")
    assert made["metadata"]["labels"] == plain["metadata"]["labels"] | {"team": "a"}
    assert made["metadata"]["annotations"]["note"] == "b"
    for one in (made, plain):
        one["metadata"]["annotations"]["foreign"] = "c"
    assert gateway_services.plan(read(), made, "v1") == plain


@pytest.mark.parametrize(
    ("values", "reason"),
    [
        (["10.0.0.1"], "Programmed"),
        ([""], "Programmed"),
        (["10.0.0.2"], "AddressNotUsable"),
        (["nonsense"], "AddressNotUsable"),
        (["10.0.0.1", "10.0.0.2"], "AddressNotUsable"),
    ],
)
def test_a_gateway_that_asks_for_an_address_is_programmed_only_with_it(values, reason):
    asking = read(addresses=[{"value": one} for one in values])
    made = assigned(gateway_services.plan(asking, None, "v1"))
    assert gateway_services.programmed(asking, made, "").reason == reason
