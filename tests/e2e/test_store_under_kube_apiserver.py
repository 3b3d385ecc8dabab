"""A real kube-apiserver keeps its objects in `podling store`, through etcd's Go client."""

import json
from contextlib import closing
from functools import partial
from http import HTTPStatus
from http.client import HTTPSConnection
from pathlib import Path

import pytest

from tests import referee
from tests.e2e.store_members import ETCDCTL, FAILOVER, StoreCluster
from tests.waiting import wait_for

pytestmark = [
    pytest.mark.ci_root,
    pytest.mark.e2e,
    pytest.mark.timeout(600),
    pytest.mark.skipif(not referee.PROGRAMS, reason=f"${referee.VARIABLE} is not set"),
    pytest.mark.skipif(ETCDCTL is None, reason="no etcdctl in PATH (apt install etcd-client)"),
]

SECRETS = "/api/v1/namespaces/kube-system/secrets"


def connect(server: referee.Referee) -> closing[HTTPSConnection]:
    return closing(HTTPSConnection(server.host, server.port, context=server.context, timeout=90))


def create(server: referee.Referee, name: str) -> bool:
    """Return whether the Secret exists now. An earlier attempt may have failed after its write."""
    with connect(server) as connection:
        body = json.dumps({"metadata": {"name": name}})
        connection.request("POST", SECRETS, body, {"Content-Type": "application/json"})
        return connection.getresponse().status in (HTTPStatus.CREATED, HTTPStatus.CONFLICT)


def test_no_object_or_event_is_lost_while_each_member_is_killed(tmp_path: Path) -> None:
    with StoreCluster(tmp_path, 3, timing=FAILOVER) as store:
        urls = ",".join(member.client_url for member in store.start().members)
        with referee.running_referee(tmp_path, store_urls=urls) as server, connect(server) as watch:
            wait_for(partial(create, server, "first"), 60, lambda: "the first write")
            watch.request("GET", f"{SECRETS}?watch=1")
            events, names = watch.getresponse(), ["first"]
            for member in store.members:
                member.kill()
                for number in range(10):
                    names.append(f"{member.name}-{number}")
                    wait_for(partial(create, server, names[-1]), 90, lambda: "a write")
                store.start().eventually("get", "served", at=member)

            watched = [json.loads(events.readline())["object"] for _ in names]

        assert [each["metadata"].get("name") for each in watched] == names
        keys = store.etcdctl("get", "/registry/secrets/", "--prefix", "--keys-only").split()
        assert keys == [f"/registry/secrets/kube-system/{name}" for name in names]
