"""The order of evictions."""

from itertools import combinations

import pytest

from podling.node.kubelet.eviction import victims
from podling.node.kubelet.eviction.victims import MIB
from podling.node.kubelet.planning.eviction_thresholds import Shortage
from podling.node.kubelet.planning.pod_view import Eviction
from tests.node.kubelet.builders import UID, container_spec, pod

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


def using(amount: int, **containers: int):
    """Return PodStats with as much of each resource, and no volumes."""
    return {
        "memory": {"workingSetBytes": amount},
        "ephemeral-storage": {"usedBytes": amount, "inodesUsed": amount},
        "process_stats": {"process_count": amount},
        "volume": [],
        "containers": [
            {
                "name": name,
                "memory": {"workingSetBytes": size},
                "rootfs": {"usedBytes": size - 7},
                "logs": {"usedBytes": 7},
            }
            for name, size in containers.items()
        ],
    }


@pytest.mark.parametrize(
    ("resource", "least"),
    [("memory", 16 << 20), ("ephemeral-storage", 4 << 20), ("inodes", 200), ("pids", 16)],
)
def test_a_pod_is_evicted_only_if_it_uses_the_amount_that_the_manual_names(resource, least) -> None:
    shortage = Shortage(resource, "5%", 2048, 7)
    in_bytes = least > 1000
    owner = pod(requests={resource: "1Ki"} if in_bytes else {})
    for stats in ({}, {UID: {}}, {UID: using(least - 1)}):
        assert victims.for_shortage(shortage, [owner], stats) is None
    text = f"The node was low on resource: {resource}. Threshold quantity: 5%, available: " + (
        f"2Ki. Container stray was using 3Ki, request is 0, has larger consumption of {resource}. "
        if in_bytes
        else "2048. "
    )
    found = victims.for_shortage(shortage, [owner], {UID: using(least, app=1024, stray=3072)})
    assert found == (owner, Eviction("Evicted", text, 7))


def test_one_byte_or_one_step_of_priority_decides() -> None:
    used = 2**30
    ranked = [
        pod(uid="low", priority=-1, requests={"memory": used - 1}),
        pod(uid="no request"),
        pod(uid="small request", priority=0, requests={"memory": 1}),
        pod(uid="high", priority=1),
        pod(uid="at its request", priority=-2, requests={"memory": used}),
    ]
    stats = {each["metadata"]["uid"]: using(used) for each in ranked}
    for first, second in combinations(ranked, 2):
        found = victims.for_shortage(Shortage("memory", "1", 0, 0), [second, first], stats)
        assert found[0] == first


LIMITED = {"resources": {"limits": {"ephemeral-storage": "1Ki"}}}
VOLUMES = [
    {"name": "other", "secret": {}},
    {"name": "free", "emptyDir": {}},
    {"name": "v", "emptyDir": {"sizeLimit": "3Ki"}},
]


@pytest.mark.parametrize(
    ("volume", "total", "own", "text"),
    [
        (3072, 2048, 1024, ""),
        (3073, 2049, 1025, 'Usage of EmptyDir volume "v" exceeds the limit "3Ki". '),
        (
            0,
            2049,
            1025,
            "Pod ephemeral local storage usage exceeds the total limit of containers 2Ki. ",
        ),
        (0, 0, 1025, 'Container b exceeded its local ephemeral storage limit "1Ki". '),
    ],
)
def test_one_byte_over_a_storage_limit_evicts_at_once(volume, total, own, text) -> None:
    specs = [container_spec("free"), *(container_spec(name, **LIMITED) for name in "ab")]
    stats = using(total, free=9999, a=9, b=own)
    stats["volume"] = [{"name": "free", "usedBytes": 9999}, {"name": "v", "usedBytes": volume}]
    expected = Eviction("Evicted", text, 0, disruption=False) if text else None
    assert victims.for_storage_limit(pod(containers=specs, volumes=VOLUMES), stats) == expected
    assert victims.for_storage_limit(pod(), stats) is None


def test_only_ordinary_pods_with_a_storage_limit_are_measured() -> None:
    assert victims.has_storage_limit(pod(volumes=VOLUMES))
    assert victims.has_storage_limit(pod(initContainers=[container_spec("init", **LIMITED)]))
    assert not victims.has_storage_limit(pod(volumes=VOLUMES[:2]))
    assert not victims.has_storage_limit(pod(volumes=VOLUMES, priority=2_000_000_000))
