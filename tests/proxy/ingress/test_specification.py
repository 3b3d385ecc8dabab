"""The 30 cases of the Ingress specification: paths, hosts, default backend, class, balancing."""

from podling.kube import kinds
from tests.proxy.certificates import secret, self_signed, trusting
from tests.proxy.ingress.objects import backend, ingress
from tests.proxy.ingress.world import ADDRESS
from tests.waiting import until

PATH_RULES = [
    "exact/foo exact Exact",
    "prefix/foo foo",
    "prefix/aaa/bbb aaa-bbb",
    "prefix/aaa aaa",
    "mixed/foo foo",
    "mixed/foo exact Exact",
    "slash/aaa/bbb/ aaa-bbb",
    "slash/foo/ exact Exact",
]
PATH_CASES = {
    "exact/foo": "exact",
    "exact/foo/": 404,
    "exact/FOO": 404,
    "exact/bar": 404,
    "prefix/foo": "foo",
    "prefix/foo/": "foo",
    "prefix/FOO": 404,
    "prefix/aaa/bbb": "aaa-bbb",
    "prefix/aaa/bbb/ccc": "aaa-bbb",
    "prefix/aaa/ccc": "aaa",
    "prefix/aaa/bbbxyz": "aaa",
    "prefix/aaaccc": 404,
    "mixed/foo": "exact",
    "slash/aaa/bbb": "aaa-bbb",
    "slash/aaa/bbb/": "aaa-bbb",
    "slash/foo": 404,
}
HOST_CASES = {
    "foo.bar.test/": "named",
    "sub.bar.test/": 404,
    "bar.foo.test/": "wild",
    "baz.bar.foo.test/": 404,
    "foo.test/": 404,
}


async def test_paths(world):
    await world.backends("exact", "foo", "aaa", "aaa-bbb")
    await world.create(ingress("paths", *PATH_RULES))
    await world.expect("exact/foo", "exact")
    assert {url: await world.outcome(url) for url in PATH_CASES} == PATH_CASES


async def test_hosts(world):
    certificate, tls = (
        self_signed("foo.bar.test"),
        [{"hosts": ["foo.bar.test"], "secretName": "tls"}],
    )
    await world.backends("named", "wild")
    hosts = ingress("hosts", "*.foo.test/ wild", "foo.bar.test/ named", tls=tls)
    await world.create(secret("tls", certificate), hosts)
    await world.expect("foo.bar.test/", "named", ssl=trusting(certificate))
    assert {url: await world.outcome(url) for url in HOST_CASES} == HOST_CASES


async def test_the_default_backend_gets_every_request(world):
    requests = [
        "GET my-host/",
        "GET my-host/sub",
        "POST some-host/",
        "PUT 127.0.0.1/a",
        "DELETE a/a",
        "PATCH b/a",
    ]
    await world.backends("rest")
    await world.create(ingress("default", defaultBackend=backend("rest")))
    await world.expect("a/", "rest")
    for method, url in map(str.split, requests):
        response = await world.fetch(url, method)
        seen = await response.json()
        assert (seen["method"], seen["headers"]["host"] + seen["target"]) == (method, url)
        assert {"content-length", "content-type", "date", "server"} <= set(
            map(str.lower, response.headers)
        )


async def test_an_unknown_class_gets_no_address_and_no_requests(world):
    await world.backends("web")
    await world.create(
        ingress("other", "other/ web", ingressClassName="other"), ingress("own", "own/ web")
    )
    await world.give_address()
    status = {"loadBalancer": {"ingress": [{"ip": ADDRESS}]}}
    await until(lambda: world.get(kinds.INGRESS, "default/own")["status"] == status, "the address")
    await world.expect("own/", "web")
    assert await world.outcome("other/") == 404
    assert world.get(kinds.INGRESS, "default/other")["status"] == {"loadBalancer": {}}


async def test_a_hundred_requests_reach_every_pod(world):
    await world.backends("web", pods=10)
    await world.create(ingress("web", "web/ web"))
    await world.expect("web/", "web")
    assert {
        (await (await world.fetch("web/")).json())["port"] for _ in range(100)
    } == world.ports.keys()


async def test_a_name_below_localhost_is_not_served_to_a_client_outside_the_cluster(world):
    await world.backends("mail")
    await world.create(ingress("mail", "mail.localhost/ mail"))
    await world.expect("mail.localhost/", "mail")
    await world.expect("mail.localhost/", 403, headers={"X-Forwarded-For": "192.0.2.9"})
