from podling.proxy.http_core.table import Backend, BackendTls
from tests.proxy.gateway.objects import (
    AUTHORITY,
    authority,
    gateway,
    ref,
    route,
    secret,
    tls_policy,
)
from tests.proxy.gateway.world import World


def verdicts(world: World, policy: str):
    found = world.translation.policy_ancestors(f"default/{policy}")
    return {key: [one.reason for one in conditions] for key, conditions in found}


def test_a_policy_makes_the_proxy_verify_the_backend():
    names = [{"type": "URI", "uri": "spiffe://a"}, {"type": "Hostname", "hostname": "b.test"}]
    world = World(gateway(), route(), authority(), tls_policy(subjectAltNames=names))
    expected = BackendTls("web.test", True, AUTHORITY.pem, ("spiffe://a", "b.test"))
    assert world.rules()[0].backends[0].tls == expected
    assert verdicts(world, "secure") == {"default/main": ["Accepted", "ResolvedRefs"]}


def test_a_policy_without_a_valid_authority_never_falls_back_to_plain_text():
    world = World(gateway(), route(), tls_policy())
    assert world.rules()[0].backends == (Backend(None),)
    assert world.parents()[0]["ResolvedRefs"] == "!InvalidBackendTLSPolicy"
    expected = ["NoValidCACertificate", "InvalidCACertificateRef"]
    assert verdicts(world, "secure") == {"default/main": expected}
    world.put(authority())
    assert world.rules()[0].backends[0].tls


def test_the_policy_for_a_port_wins_and_then_the_older_one():
    world = World(gateway(), route(), authority(), tls_policy("whole"))
    world.put(tls_policy("old", "http", hostname="old.test"), tls_policy("new", "http"))
    assert world.rules()[0].backends[0].tls.server_name == "old.test"
    accepted = [verdicts(world, one)["default/main"][0] for one in ("whole", "old", "new")]
    assert accepted == ["Accepted", "Accepted", "Conflicted"]


def test_each_gateway_presents_its_own_client_certificate():
    tls = {"backend": {"clientCertificateRef": ref("tls")}}
    both = route(parentRefs=[ref("main"), ref("plain")])
    world = World(gateway(tls=tls), gateway(key="plain"), both, authority(), tls_policy(), secret())
    assert world.rules()[0].backends[0].tls.client_certificate
    (other,) = world.sites("default/plain")[80].listeners[0].hosts[""]
    assert other.backends[0].tls.client_certificate is None
