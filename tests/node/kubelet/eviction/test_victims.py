"""The order of evictions."""

from podling.node.kubelet.eviction import victims
from podling.node.kubelet.eviction.victims import MIB
from podling.node.kubelet.planning.eviction_thresholds import Shortage
from tests.node.kubelet.builders import container_spec, pod

PODS = {  # Priority, and MiB requested and used.
    "within its request": (0, 900, 800),
    "critical": (2_000_000_000, 0, 900),
    "important": (10, 0, 700),
    "slightly over": (0, 500, 600),
    "too small to help": (0, 0, 1),
    "far over": (0, 100, 400),
}


def test_pods_over_their_request_go_first_and_of_those_the_unimportant() -> None:
    pods, stats, order = [], {}, {}
    for uid, (priority, request, used) in PODS.items():
        spec = container_spec(resources={"requests": {"memory": f"{request}Mi"}})
        pods.append(pod(container=spec, priority=priority) | {"metadata": {"uid": uid}})
        memory = {"workingSetBytes": used * MIB}
        stats[uid] = {"memory": memory, "containers": [{"name": "app", "memory": memory}]}
    while found := victims.for_shortage(Shortage("memory", "100Mi", MIB, 0), pods, stats):
        pods.remove(found[0])
        order[found[0]["metadata"]["uid"]] = found[1].message
    assert list(order) == ["far over", "slightly over", "important", "within its request"]
    assert order["far over"] == (
        "The node was low on resource: memory. Threshold quantity: 100Mi, available: 1Mi. "
        "Container app was using 400Mi, request is 100Mi, has larger consumption of memory. "
    )
