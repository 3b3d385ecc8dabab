"""exec, attach and portforward up to the node agent; what passes then, others test."""

import asyncio
import socket

import pytest

from podling.aiokit.concurrency.tasks import TaskSet
from podling.controlplane.apiserver.frontends.grpc import memory_connection
from podling.controlplane.apiserver.rest.handlers.streams import joined, node_target, read_query
from podling.controlplane.apiserver.users import AUTHENTICATED, User
from podling.kube.objects.errors import BadRequest
from podling.traffic.http_upgrade import Connection, Upgrade
from tests.controlplane.apiserver.api import PODS, Api
from tests.manifests import pod
from tests.waiting import until

GROUP = "rbac.authorization.k8s.io"
RBAC = f"/apis/{GROUP}/v1"
POD = {"metadata": {"name": "a", "namespace": "b"}, "spec": {"containers": [{"name": "c"}]}}


@pytest.mark.parametrize(
    ("subresource", "query", "target"),
    [
        ("exec", {"command": ["ls", "a b"]}, "exec/b/a/c?output=1&error=1&command=ls&command=a+b"),
        (
            "exec",
            {"command": ["sh"], "stdin": ["true"], "tty": ["true"], "stderr": ["true"]},
            "exec/b/a/c?input=1&output=1&tty=1&command=sh",
        ),
        (
            "exec",
            {"command": ["sh"], "container": ["c"], "stdout": ["false"]},
            "exec/b/a/c?error=1&command=sh",
        ),
        ("attach", {"stdin": ["1"], "stderr": ["0"]}, "attach/b/a/c?input=1&output=1"),
        ("portforward", {}, "portForward/b/a"),
        ("portforward", {"ports": ["80,81", "82"]}, "portForward/b/a?port=80&port=81&port=82"),
    ],
)
def test_what_the_node_agent_is_asked_for(
    subresource: str, query: dict[str, list[str]], target: str
) -> None:
    assert node_target(subresource, POD, query) == f"/{target}"


@pytest.mark.parametrize(
    ("protocol", "query", "wanted"),
    [
        ("SPDY/3.1", "stdin=true&stdout=true", "input=1&output=1"),
        ("SPDY/3.1", "stderr=true", "error=1"),
        ("SPDY/3.1", "stdin=true", "input=1"),
        ("SPDY/3.1", "", "output=1&error=1"),
        ("websocket", "stdout=true", "output=1&error=1"),
    ],
)
def test_a_spdy_client_gets_only_the_streams_that_it_names(
    protocol: str, query: str, wanted: str
) -> None:
    assert node_target("attach", POD, read_query(query, protocol)) == f"/attach/b/a/c?{wanted}"


@pytest.mark.parametrize(
    "query",
    [
        {},
        {"command": ["ls"], "container": ["other"]},
        {"command": ["ls"], "stdout": ["false"], "stderr": ["false"]},
    ],
)
def test_what_makes_no_sense_is_refused(query: dict[str, list[str]]) -> None:
    with pytest.raises(BadRequest):
        node_target("exec", POD, query)


@pytest.mark.whole_api
async def test_who_may_only_get_is_not_connected(api: Api) -> None:
    """A WebSocket begins with a GET, and needs what a POST needs, too."""
    await api.create(PODS, pod("a"))
    rules = [{"apiGroups": [""], "resources": ["pods/exec"], "verbs": ["get"]}]
    await api.create(f"{RBAC}/clusterroles", {"metadata": {"name": "reader"}, "rules": rules})
    binding = {
        "metadata": {"name": "reader"},
        "roleRef": {"apiGroup": GROUP, "kind": "ClusterRole", "name": "reader"},
        "subjects": [{"apiGroup": GROUP, "kind": "User", "name": "bob"}],
    }
    await api.create(f"{RBAC}/clusterrolebindings", binding)
    await api.reached()
    api.user = User("bob", (AUTHENTICATED,))
    reply = await api.get(f"{PODS}/a/exec", connection="upgrade", upgrade="websocket")
    assert reply.status == 403
    assert 'cannot create resource "pods/exec"' in reply.json["message"]


@pytest.mark.parametrize("subresource", ["exec", "attach", "portforward"])
async def test_only_an_upgrade_will_do(api: Api, subresource: str) -> None:
    await api.create(PODS, pod("a"))
    for ask in (api.get(f"{PODS}/a/{subresource}"), api.post(f"{PODS}/a/{subresource}", None)):
        reply = await ask
        assert (reply.status, reply.json["message"]) == (400, "Upgrade request required")


async def test_a_canceled_tunnel_closes_its_connection_to_a_backend_that_does_not_read() -> None:
    ours, backend = socket.socketpair()
    with backend:
        reader, writer = await asyncio.open_connection(sock=ours)
        client, accepted = memory_connection.pair()
        tunnel = joined(Upgrade(101, Connection(reader, writer))).tunnel
        assert tunnel is not None
        async with TaskSet("test") as tasks:
            tasks.spawn(tunnel(accepted), name="tunnel")
            client.writer.write(bytes(16 << 20))
            await until(writer.transport.get_write_buffer_size)
        client.writer.close()
        await asyncio.wait_for(writer.wait_closed(), 5)
