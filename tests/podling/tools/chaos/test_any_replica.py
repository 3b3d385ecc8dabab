"""Which replica gets the next request of a run."""

from contextlib import ExitStack, closing

import pytest

from podling.cluster.clients.api_client import ApiProbe
from podling.cluster.state.cluster_file import ReplicaEntry
from podling.tools.chaos.any_replica import FAILURES, AnyReplica
from tests.podling.cluster.fixtures import home, served
from tests.podling.cluster.served import CLUSTER, Server

__all__ = ["home", "served"]


@pytest.fixture
def servers():
    with ExitStack() as stack:
        addresses = [each.address for each in CLUSTER.replicas]
        made = [stack.enter_context(closing(Server(each))) for each in addresses]
        for name, server in zip("abc", made, strict=True):
            server.answers["GET /who"] = 200, name.encode()
        yield dict(zip("abc", made, strict=True))


@pytest.fixture
def api(served, servers):
    entries = [ReplicaEntry(name, 1, it.address, it.port, 2, 3) for name, it in servers.items()]
    return AnyReplica(entries, ApiProbe.of(served.layout).tls)


def test_each_failure_leads_to_another_replica(api, servers):
    for name, successor in ("ab", "bc", "ca"):
        servers[name].answers["GET /broken"] = 500, b"no leader"
        with pytest.raises(FAILURES):
            api.get("/broken")
        assert api.get("/who") == successor


@pytest.mark.parametrize("message", [b"pods is forbidden", b"the webhook denied the request"])
def test_a_policy_s_refusal_is_no_failure_of_the_replica(api, servers, message):
    servers["a"].answers["GET /refused"] = 403, message
    with pytest.raises(FAILURES):
        api.get("/refused")
    assert api.get("/who") == "a"


@pytest.mark.parametrize(("names", "used"), [("a", "b"), ("b", "a"), ("ab", "c"), ("abc", "a")])
def test_replicas_that_a_fault_hits_are_avoided_unless_it_hits_all(api, names, used):
    api.avoid(list(names))
    assert api.get("/who") == used
