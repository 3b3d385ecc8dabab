"""The administrator's client decodes answers, and reuses a connection only where that is safe."""

import json

import pytest

from podling.cluster.clients.admin_client import AdminClient, Unreachable
from podling.cluster.clients.idle_connections import IdleConnections
from podling.cluster.layout import Layout
from podling.kube.objects.errors import ApiError, BadRequest


def test_json_is_decoded_and_an_error_keeps_its_code_and_message(served):
    served.front.answers |= {
        "POST /json": (200, {"a": 1}),
        "GET /text": (200, b"[not json]"),
        "GET /status": (400, {"reason": "BadRequest", "message": "no such field"}),
        "GET /proxy": (502, b"bad gateway"),
    }
    api = AdminClient.of(served.layout)
    assert api.request("POST", "/json", [], content_type="a/b", accept="c/d") == {"a": 1}
    assert api.request("GET", "/text") == "[not json]"
    post, get = served.front.requests
    assert (post.body, post.headers["Content-Type"], post.headers["Accept"]) == (
        b"[]",
        "a/b",
        "c/d",
    )
    assert (get.body, get.headers["User-Agent"]) == (b"", "podling"), "fault rules spare that agent"
    with pytest.raises(BadRequest, match="no such field"):
        api.request("GET", "/status")
    with pytest.raises(ApiError, match="bad gateway") as caught:
        api.request("GET", "/proxy")
    assert caught.value.code == 502
    served.front.close()
    with pytest.raises(Unreachable, match=f"the cluster at {served.cluster.api_url}"):
        api.request("GET", "/text")


@pytest.mark.parametrize("shape", ["replicas", "machines"])
def test_a_connection_is_not_kept_where_another_replica_could_answer(served, shape):
    if shape == "replicas":
        served.grow(replicas=2)
    else:
        served.join()
    served.front.answers["GET /"] = 200, {}
    api = AdminClient.of(served.layout)
    for _ in range(2):
        api.request("GET", "/")
    assert len(served.front.connections) == 2


def test_a_fork_is_reached_with_the_keys_of_its_parent(served, tmp_path):
    fork = Layout.at(tmp_path)
    url = served.cluster.replicas[0].api_url
    fork.fork.write_text(json.dumps({"server": url, "root": str(served.layout.root)}))
    assert AdminClient.of(fork).request("GET", "/readyz") == "ok"


@pytest.mark.parametrize("flaw", ["age", "closed"])
def test_an_idle_connection_is_used_only_while_it_is_fresh_and_open(served, flaw):
    now = [100.0]
    idle = IdleConnections(2, lambda: now[0])
    served.front.answers["GET /"] = 200, {}
    connection = AdminClient.of(served.layout).connect()
    connection.request("GET", "/")
    connection.getresponse().read()
    idle.keep(connection)
    now[0] += 1.5
    assert idle.take() is connection and idle.take() is None
    idle.keep(connection)
    if flaw == "age":
        now[0] += 2
    else:
        served.front.drop_connections()
    assert idle.take() is None and connection.sock is None
