"""What an administrator can allow, and the Events that name each setting while it is off."""

from ipaddress import ip_network

import pytest

from podling.kube import kinds
from podling.proxy.ingress import merging, reading
from podling.proxy.ingress.merging import HostSettings
from podling.proxy.routes.external_names import ExternalNames, is_outside
from podling.proxy.services.routing_table import ProxyNode
from tests.proxy.certificates import secret, self_signed, trusting
from tests.proxy.ingress.objects import ingress
from tests.proxy.ingress.world import World
from tests.twin.objects import thing

DEFAULT = self_signed("shop", "plain", "pending", "unknown")
OWN = self_signed("own")
SETTINGS = HostSettings("kube-system/wildcard", shared=True)
OUTSIDE = "127.255.255.7"
"""Stands for another machine: it is neither localhost nor in the cluster."""


def alias(host, name="alias", **spec):
    made = thing(
        "Service", apiVersion="v1", spec={"type": "ExternalName", "externalName": host, **spec}
    )
    return made | {"metadata": {"namespace": "default", "name": name}}


@pytest.fixture
async def allowing(api):
    async with World(api, SETTINGS, ExternalNames("cluster.test")) as made:
        yield made


async def test_each_refusal_names_its_setting(world):
    await world.backends("web")
    await world.create(
        alias("web.default.svc"),
        ingress("first", "shop/ alias", tls=[{"hosts": ["shop"]}]),
        ingress("second", "shop/api web", namespace="kube-system"),
    )
    assert "--ingress-default-certificate" in await world.event("first", "InvalidSecret")
    assert "--ingress-external-names" in await world.event("first", "UnsupportedBackend")
    assert "--ingress-shared-hosts" in await world.event("second", "HostConflict")
    await world.expect("shop/", 503)


async def test_the_default_certificate_serves_every_host_that_has_none(allowing):
    await allowing.backends("web")
    tls = [
        {"hosts": ["shop"]},
        {"hosts": ["own"], "secretName": "own"},
        {"hosts": ["pending"], "secretName": "missing"},
    ]
    rules = (f"{host}/ web" for host in ("shop", "own", "pending", "plain"))
    await allowing.create(
        secret("own", OWN), ingress("web", *rules, tls=tls, nginx={"ssl-redirect": "true"})
    )
    await allowing.expect("own/", "web", ssl=trusting(OWN))
    await allowing.create(secret("wildcard", DEFAULT, "kube-system"))
    for host in ("shop", "pending", "plain"):
        await allowing.expect(f"{host}/", "web", ssl=trusting(DEFAULT))
    assert await allowing.outcome("unknown/", ssl=trusting(DEFAULT)) == 404
    assert await allowing.outcome("own/", ssl=trusting(OWN)) == "web"
    assert await allowing.outcome("shop/") == 308
    assert await allowing.outcome("plain/") == "web"


async def test_a_missing_default_certificate_is_reported(allowing):
    await allowing.create(ingress("web", "shop/ web", tls=[{"hosts": ["shop"]}]))
    message = await allowing.event("web", "InvalidSecret")
    assert "kube-system/wildcard cannot serve TLS" in message
    assert "--ingress-default-certificate" in message


def test_an_ingress_without_hosts_cannot_replace_the_default_certificate():
    secrets = {"default/own": secret("own", OWN), "kube-system/wildcard": secret("x", DEFAULT)}
    hostless = reading.read(ingress("web", "/ web", tls=[{"secretName": "own"}]))
    assert merging.merge([hostless], secrets.get, SETTINGS).certificates == {"": DEFAULT}


async def test_namespaces_share_a_host_and_the_older_path_wins(allowing):
    await allowing.backends("web")
    await allowing.backends("api", namespace="kube-system")
    guest = ingress("second", "shop/api api", "shop/ api", namespace="kube-system")
    await allowing.create(ingress("first", "shop/ web"), guest)
    await allowing.expect("shop/api", "api")
    assert await allowing.outcome("shop/") == "web"


async def test_an_external_name_follows_the_service_of_another_namespace(allowing):
    await allowing.create(alias("api.kube-system.svc.cluster.test."), ingress("web", "shop/ alias"))
    assert "kube-system/api" in await allowing.event("web", "BackendNotFound")
    await allowing.expect("shop/", 503)
    await allowing.backends("api", namespace="kube-system")
    await allowing.expect("shop/", "api")
    await allowing.client.delete(kinds.ENDPOINT_SLICE, "api-0", "kube-system")
    await allowing.expect("shop/", 503)


async def test_an_external_name_that_names_itself_is_reported(allowing):
    await allowing.create(alias("alias.default.svc"), ingress("web", "shop/ alias"))
    assert "so is its target" in await allowing.event("web", "UnsupportedBackend")
    await allowing.expect("shop/", 503)


@pytest.mark.parametrize(
    ("host", "address", "outcome"), [(OUTSIDE, OUTSIDE, "outside"), ("localhost", "127.0.0.1", 502)]
)
async def test_an_external_name_reaches_a_server_unless_it_is_local(
    allowing, host, address, outcome
):
    port = await allowing.rig.endpoint(host=address)
    allowing.ports[port] = "outside"
    await allowing.create(
        alias(host, ports=[{"port": 80, "targetPort": port}]), ingress("web", "shop/ alias")
    )
    await allowing.expect("shop/", outcome)


def test_an_external_name_may_not_lead_to_the_machine_or_into_the_cluster():
    node = ProxyNode("a", "192.0.2.1", reserved_networks=(ip_network("10.96.0.0/16"),))
    addresses = "0.0.0.0", "127.0.0.53", "169.254.0.1", "10.96.0.1", "10.97.0.1"
    assert [each for each in addresses if is_outside(each, node)] == ["10.97.0.1"]
