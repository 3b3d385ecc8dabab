"""Names below `localhost` answer only the cluster's machines and pods."""

from ipaddress import ip_network

import pytest

from podling.proxy.http_core.local_names import Insiders
from podling.proxy.http_core.messages import Request
from podling.proxy.http_core.table import Listener, Site
from tests.proxy.http_core.raw_clients import Client, statuses
from tests.proxy.http_core.rig import HOST, rule

POD, MACHINE, STRANGER = "10.44.64.2", "192.0.2.1", "192.0.2.9"
INSIDERS = Insiders([ip_network("10.44.0.0/16")], {MACHINE})
PASSED_ON = {"X-Forwarded-For": STRANGER}


@pytest.fixture
async def rig(rig):
    rig.insiders = INSIDERS
    await rig.endpoint()
    hosts = "mail.shop.localhost", "*.blog.localhost", "localhost", "localhost.example"
    rig.serve_site(Site(listeners=(Listener(dict.fromkeys(hosts, (rule(),))),)))
    return rig


async def status(rig, host, headers=PASSED_ON):
    return (await rig.fetch(headers={"Host": host} | headers)).status


@pytest.mark.parametrize(
    "host",
    ["mail.shop.localhost", "Mail.Shop.LOCALHOST.:80", "a.blog.localhost", "localhost:8080"],
)
async def test_every_spelling_of_a_local_name_is_refused_to_a_stranger(rig, host):
    assert await status(rig, host, {}) == 200
    refusal = await rig.fetch(headers={"Host": host} | PASSED_ON)
    assert refusal.status == 403 and b"podling deploy --domain" in refusal.body


async def test_a_stranger_cannot_tell_which_local_names_exist_and_gets_the_public_ones(rig):
    assert await status(rig, "absent.localhost") == 403
    assert await status(rig, "localhost.example") == 200


async def test_the_name_counts_also_in_an_absolute_target_and_in_http2(rig):
    head = "GET http://mail.shop.localhost/ HTTP/1.1\r\nHost: localhost.example\r\n"
    end = f"X-Real-IP: {STRANGER}\r\nConnection: close\r\n\r\n"
    assert statuses(await rig.send((head + end).encode())) == [403]
    client = Client(*await rig.connect())
    number = client.begin("/", ("x-forwarded-for", STRANGER), host="mail.shop.localhost")
    assert (await client.response(number))[0] == 403


async def test_a_rule_for_all_hosts_still_serves_a_proxy_that_sends_its_own_host(rig):
    public = await rig.endpoint("public")
    listeners = Listener({"": (rule(),)}, "*.localhost"), Listener({"": (rule("public"),)})
    rig.serve_site(Site(listeners=listeners))
    assert (await rig.echoed(headers={"Host": "a.localhost"} | PASSED_ON))["port"] == public
    assert (await rig.echoed(headers={"Host": "a.localhost"}))["port"] != public


@pytest.mark.parametrize(
    ("connection", "name", "value", "expected"),
    [
        *((each, "accept", "*/*", True) for each in (HOST, "::1", POD, MACHINE)),
        (STRANGER, "accept", "*/*", False),
        (STRANGER, "x-forwarded-for", HOST, False),
        (HOST, "x-forwarded-for", f"{POD}, {MACHINE}", True),
        (HOST, "x-forwarded-for", f"{HOST}, {STRANGER}", False),
        (HOST, "x-forwarded-for", f"{STRANGER}, {HOST}", False),
        (HOST, "x-forwarded-for", "unknown", False),
        (POD, "x-real-ip", STRANGER, False),
        (HOST, "forwarded", f'proto=https;For="{STRANGER}:1"', False),
        (HOST, "forwarded", f'for="[::1]:1";by={STRANGER}', True),
    ],
)
def test_the_connection_and_every_client_that_a_proxy_names_must_be_inside(
    connection, name, value, expected
):
    request = Request(b"GET", b"/", b"localhost", [(name.encode(), value.encode())])
    assert INSIDERS.have_sent(request, connection) is expected
