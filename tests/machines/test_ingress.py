"""Where Ingresses can be reached from, on one machine and on several."""

import pytest

from tests.e2e.web_pods import get, web
from tests.machines.lan import USER
from tests.machines.pod_traffic import wait_for_page
from tests.proxy.ingress.objects import ingress
from tests.waiting import eventually

pytestmark = pytest.mark.release


ADDRESSES = "podling kubectl get ingress/web -o jsonpath='{.status.loadBalancer.ingress[*].ip}'"


@pytest.mark.parametrize("lan", [0, USER], indirect=True)
def test_every_machine_serves_an_ingress_whose_pod_is_on_one(lan):
    one, two = lan.cluster("node")
    one.apply(*web(nodeName="node-vm2"), ingress("web", "shop/ web"))
    for machine in (one, two):
        wait_for_page(lan[9], machine.address, 10080 if lan.user else 80)
    eventually(
        lambda: one(ADDRESSES).split() == [one.address, two.address], 60, lambda: one(ADDRESSES)
    )


def test_with_a_pool_the_ingress_has_a_load_balancers_address(lan):
    one, _ = lan.cluster("node", options="--load-balancer-pool 192.168.77.240/28")
    one.apply(*web(), ingress("web", "shop/ web"))
    eventually(lambda: one(ADDRESSES) == "192.168.77.241", 60, lambda: one(ADDRESSES))
    wait_for_page(lan[9], "192.168.77.241", 80)


@pytest.mark.parametrize("lan", [0, USER], indirect=True)
def test_a_cluster_of_one_machine_answers_only_to_that_machine(lan):
    one = lan[1]
    one("podling up --replicas 1 --nodes 1 --ingress-ports 8080,8443")
    one.apply(*web(), ingress("web", "shop/ web"))
    wait_for_page(one, "127.0.0.1", 8080)
    for port in (80, 8080, 10080):
        with pytest.raises(ConnectionRefusedError):
            lan[9].call(get, one.address, port, "shop")
    one("podling up --disable ingress")
    remains = "podling kubectl get ingressclasses,services -A -o name"
    eventually(lambda: "podling" not in one(remains), 60, lambda: one(remains))
    with pytest.raises(ConnectionRefusedError):
        one.call(get, "127.0.0.1", 8080, "shop")
