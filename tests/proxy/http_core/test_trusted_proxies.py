"""Only a trusted proxy can say who its client is."""

from ipaddress import ip_network

import pytest

from podling.proxy.http_core.table import Redirect
from tests.proxy.http_core.rig import HOST, rule

INNER = ip_network("10.0.0.0/8")


def claims(**values):
    return {"Host": "shop"} | {f"X-Forwarded-{name}": value for name, value in values.items()}


@pytest.fixture
async def rig(rig):
    rig.trusted = [ip_network(HOST), INNER]
    await rig.endpoint()
    return rig


async def seen(rig, headers):
    rig.serve(port=81)
    found = (await rig.echoed(headers=headers))["headers"]
    assert found["x-real-ip"] == found["x-forwarded-for"]
    return " ".join(found[f"x-forwarded-{name}"] for name in ("for", "proto", "host", "port"))


@pytest.mark.parametrize(
    ("headers", "expected"),
    [
        (claims(), f"{HOST} http shop 81"),
        (claims(For="10.0.0.1, 192.0.2.9, 192.0.2.1:55, 10.0.0.2"), "192.0.2.1 http shop 81"),
        (claims(For="192.0.2.1" + ",10.0.0.2" * 16), "10.0.0.2 http shop 81"),
        (claims(For="[2001:DB8::1]:55, ::ffff:10.0.0.2"), "2001:db8::1 http shop 81"),
        (claims(For="10.0.0.1, unknown"), "0.0.0.0 http shop 81"),
        (claims(Proto="http, HTTPS"), f"{HOST} https shop 443"),
        (
            claims(For="192.0.2.1, 10.0.0.2", Proto="https,http", Host="forged, outer, inner"),
            "192.0.2.1 https outer 443",
        ),
        (claims(For="192.0.2.1, 10.0.0.2", Proto="https", Port="8,9"), "192.0.2.1 https shop 8"),
        (claims(For="10.0.0.2, 192.0.2.1", Proto="https,http"), "192.0.2.1 http shop 80"),
        (claims(For="10.0.0.2", Host="forged, outer"), "10.0.0.2 http outer 81"),
        (claims(Proto="wss", Host="outer:8443"), f"{HOST} https outer:8443 8443"),
        (claims(Proto="http") | {"Host": "shop:82"}, f"{HOST} http shop:82 82"),
        (claims(Proto="http", Port="83"), f"{HOST} http shop 83"),
        (claims(Proto="ftp", Port="65536"), f"{HOST} http shop 81"),
    ],
)
async def test_the_pod_learns_what_the_outermost_trusted_proxy_saw(rig, headers, expected):
    assert await seen(rig, headers) == expected


async def test_the_claims_of_any_other_client_are_replaced(rig):
    rig.trusted = [INNER]
    headers = claims(For="10.0.0.1", Proto="https", Host="outer", Port="1")
    assert await seen(rig, headers) == f"{HOST} http shop 81"


async def test_source_ranges_and_redirects_concern_the_client(rig):
    rig.serve(rule(allowed_sources=(ip_network(HOST), INNER), requires_tls=True), https_port=29000)
    assert (await rig.fetch(headers=claims(For="192.0.2.1", Proto="https"))).status == 403
    assert (await rig.fetch(headers=claims(For="10.0.0.1", Proto="https"))).status == 200
    response = await rig.fetch(headers=claims(Proto="http", Host="outer"))
    assert response.headers["Location"] == "https://outer/"
    rig.serve(rule(redirect=Redirect(302, host="other")), port=80)
    assert (await rig.fetch(headers=claims(Proto="https"))).headers["Location"] == "https://other/"
