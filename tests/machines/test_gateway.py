"""A Gateway on two machines, of which only one runs its backend."""

import pytest

from tests.e2e.gateway_objects import CRDS, POD, route_to_path
from tests.machines.lan import USER, Lan
from tests.proxy.gateway import objects
from tests.waiting import eventually

pytestmark = [pytest.mark.release, pytest.mark.e2e]


@pytest.mark.parametrize("lan", [0, USER], indirect=True)
def test_each_machine_serves_it_also_with_tls(lan: Lan) -> None:
    first, second = lan.cluster("node")
    first.apply(*CRDS)
    first("podling kubectl wait --for=condition=Established crd --all")
    first.apply(
        POD | {"spec": POD["spec"] | {"nodeName": f"node-{second.name}"}},
        objects.service(selector={"app": "web"}, ports=[{"port": 80, "targetPort": 8080}]),
        objects.secret(),
        objects.gateway(objects.listener(), objects.https()),
        route_to_path("main"),
    )
    first("podling kubectl wait --for=condition=Programmed gateways/main")
    address = first("podling kubectl get gateways/main -o jsonpath={.status.addresses[0].value}")
    shift = 10_000 if lan.user else 0
    urls = f"http://{address}:{80 + shift} https://{address}:{443 + shift}"

    def answers() -> list[str]:
        return [one.run(f"curl -sSk --max-time 3 {urls}").stdout for one in (first, second)]

    state = "podling kubectl get pods,events"
    eventually(lambda: answers() == ["/main/main"] * 2, 60, lambda: f"{answers()} {first(state)}")
