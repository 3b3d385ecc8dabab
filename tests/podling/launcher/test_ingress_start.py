"""`podling up` returns only when the machine serves its Ingresses."""

import socket
from dataclasses import replace

import pytest

from podling.cluster.waiting import Deadline
from podling.kube import kinds
from podling.launcher.startup import Startup
from podling.proxy.ingress import classes, names
from tests.podling.cluster.served import node

ENTRANCE = f"GET {kinds.SERVICE.path(names.ENTRANCE_NAMESPACE, names.ENTRANCE_NAME)}"
INGRESSES = f"GET {kinds.INGRESS.path()}"


@pytest.fixture
def port():
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        yield closed


@pytest.fixture
def up(served, stand_ins, port):
    def up(entrance, class_name, seconds=60):
        served.front.answers |= {
            "GET /api/v1/nodes": (200, {"items": [node("node-1"), node("node-2")]}),
            ENTRANCE: (entrance, {}),
            f"GET {kinds.INGRESS_CLASS.path()}": (200, {"items": [classes.built_in(default=True)]}),
            INGRESSES: (200, {"items": [{"spec": {"ingressClassName": class_name}}]}),
        }
        cluster = replace(served.cluster, ingress_ports=f"{port.getsockname()[1]},1")
        Startup(served.layout, cluster, stand_ins.said.append).run(Deadline(seconds))
        return any("Ingresses are not served" in each for each in stand_ins.said)

    stand_ins.start("forkserver")
    return up


def test_it_waits_until_the_port_accepts(up, port):
    port.listen()
    assert not up(200, names.CLASS)
    port.settimeout(60)
    port.accept()[0].close()


@pytest.mark.parametrize("entrance", [200, 403])
def test_a_port_that_stays_closed_is_named_but_does_not_fail_the_start(up, entrance):
    assert up(entrance, names.CLASS, seconds=0)


def test_an_ingress_of_another_controller_is_not_waited_for(up):
    assert not up(200, "nginx")


def test_a_cluster_that_has_never_had_an_ingress_is_asked_nothing_more(served, up):
    assert not up(404, names.CLASS)
    assert kinds.INGRESS.path() not in served.front.asked("GET")
