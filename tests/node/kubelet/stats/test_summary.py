"""Rates from successive measurements."""

from podling.kube.objects.meta import Object
from podling.node.kubelet.stats.summary import NANO, CpuRates


def used(seconds: int, started: str = "first", **more: object) -> Object:
    return {"cpu": {"usageCoreNanoSeconds": seconds * NANO}, "startTime": started, **more}


def measure(rates: CpuRates, now: float, agent: int, *pods: Object) -> Object:
    summary: Object = {"node": {"systemContainers": [used(agent)]}, "pods": pods}
    rates.add_to(summary, now)
    return summary


def test_a_restarted_container_begins_at_zero_and_the_node_never_counts_back() -> None:
    rates, ref = CpuRates(), {"uid": "u"}
    measure(rates, 10, 1, used(10, podRef=ref, containers=[used(5, name="a"), used(5, name="b")]))
    containers = [used(10, name="a"), used(1, "again", name="b")]
    found = measure(rates, 20, 2, used(16, podRef=ref, containers=containers))
    assert [each["cpu"]["usageNanoCores"] for each in containers] == [NANO // 2, NANO // 10]
    assert (found["node"]["cpu"]["usageNanoCores"], found["windowSeconds"]) == (700_000_000, 10)
    assert measure(rates, 30, 3)["node"]["cpu"]["usageCoreNanoSeconds"] == 19 * NANO
