"""Rates from successive measurements."""

from podling.kube.objects.meta import Object
from podling.node.cripb import api_pb2 as cri
from podling.node.kubelet.stats.summary import NANO, CpuRates, pod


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


def test_a_counter_or_a_clock_that_goes_back_gives_no_negative_rate() -> None:
    rates = CpuRates()
    assert measure(rates, 0.12345, 5)["windowSeconds"] == 0.123
    found = measure(rates, 0, 4)
    assert (found["node"]["cpu"]["usageNanoCores"], found["windowSeconds"]) == (0, 0.001)


def test_what_the_runtime_does_not_know_is_zero_or_left_out() -> None:
    never = "1970-01-01T00:00:00Z"
    memory = "usageBytes", "workingSetBytes", "rssBytes", "pageFaults", "majorPageFaults"
    nothing = {
        "startTime": never,
        "cpu": {"time": never, "usageCoreNanoSeconds": 0},
        "memory": {"time": never, **dict.fromkeys(memory, 0)},
    }
    assert pod(cri.PodSandboxStats(), {}) == nothing | {
        "podRef": {"name": "", "namespace": "", "uid": ""},
        "containers": [],
        "process_stats": {"process_count": 0},
    }
    found = pod(cri.PodSandboxStats(linux={"containers": [{}]}), {})["containers"]
    assert found == [nothing | {"name": "", "rootfs": {"usedBytes": 0, "inodesUsed": 0}}]
