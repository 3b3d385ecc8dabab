"""HorizontalPodAutoscalers: what metrics ask for, what limits make of it, and the loop."""

from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from functools import partial
from typing import Any

import orjson
import pytest

from podling.controlplane.apiserver.rest.handlers.logs import LogStream, NodeAddress
from podling.controlplane.controllers.autoscaling.autoscaler import is_held_back
from podling.controlplane.controllers.autoscaling.autoscaler_limits import History, limit
from podling.controlplane.controllers.autoscaling.autoscaler_replicas import (
    AutoscalerConfig,
    AverageValue,
    Groups,
    MetricError,
    PodMetric,
    Tolerances,
    Utilization,
    amount_text,
    group,
    measured,
    replicas,
    replicas_for_total,
    requests,
)
from podling.kube import kinds
from podling.kube.objects import meta, timestamps
from podling.kube.objects.meta import Object
from tests import manifests
from tests.controlplane.apiserver.api import FakeLog, FakeNodeLogs
from tests.controlplane.controllers.autoscaling.objects import FAST, autoscaler, deployment
from tests.controlplane.controllers.world import World, running

NOW = 10_000.0
TOLERANCES = Tolerances(0.1, 0.1)


def started(seconds_ago: float) -> Object:
    return {"startTime": timestamps.format_time(NOW - seconds_ago), "ready_at": NOW - seconds_ago}


pod = partial(manifests.pod, phase="Running", ready=True, **started(5000))


def wanted(
    used: Mapping[str, int], *pods: Object, percent: int = 50, current: int | None = None
) -> int:
    """Of pods that request one core each; `used` in thousandths of one."""
    metrics = {name: PodMetric(value, NOW, 15) for name, value in used.items()}
    requested = {meta.name(one): 1000 for one in pods}
    groups = group(pods, metrics, "cpu", AutoscalerConfig(), NOW)
    target = Utilization(percent, requested)
    return replicas(groups, target, len(pods) if current is None else current, TOLERANCES)


def test_requests_include_sidecars_and_may_not_be_missing() -> None:
    sidecar = {"name": "side", "restartPolicy": "Always", "resources": {"requests": {"cpu": "1"}}}
    pods = [pod("a", requests={"cpu": "200m"}, initContainers=[{"name": "init"}, sidecar])]
    assert requests(pods, "cpu") == {"a": 1200}
    assert requests(pods, "cpu", "main") == {"a": 200}
    with pytest.raises(MetricError, match="missing request for memory in container main of Pod a"):
        requests(pods, "memory")


def test_a_pod_has_a_metric_only_if_each_chosen_container_reports_it() -> None:
    containers = [
        {"name": "main", "usage": {"cpu": "200m", "memory": "1"}},
        {"name": "side", "usage": {"cpu": "1"}},
    ]
    time = {"timestamp": timestamps.format_time(NOW), "window": "15s"}
    found = [{"metadata": {"name": "a"}, "containers": containers, **time}]
    assert measured(found, "cpu") == {"a": PodMetric(1200, NOW, 15)}
    assert measured(found, "memory") == {}
    assert measured(found, "memory", "main") == {"a": PodMetric(1000, NOW, 15)}


def test_replicas_follow_usage_outside_the_tolerance() -> None:
    a, b = pod("a"), pod("b")
    assert wanted({"a": 1000, "b": 1000}, a, b) == 4
    assert wanted({"a": 540, "b": 540}, a, b) == 2
    assert wanted({"a": 200, "b": 200}, a, b) == 1


@pytest.mark.parametrize(
    ("used", "other", "expected"),
    [
        # Taken to use nothing where others use much, and all they request where others use little.
        ({"a": 900, "b": 900}, pod("c"), 4),
        ({"a": 600, "b": 600}, pod("c"), 3),
        ({"a": 100, "b": 100}, pod("c"), 3),
        # What starts counts as using nothing, and never makes for more pods.
        ({"a": 900, "b": 900}, pod("c", phase="Pending"), 4),
        ({"a": 900, "b": 900, "c": 1000}, pod("c", **started(5)), 4),
        ({"a": 100, "b": 100}, pod("c", phase="Pending"), 1),
        ({"a": 900, "b": 900}, pod("c", phase="Failed"), 4),
    ],
)
def test_pods_that_say_nothing_count_cautiously(
    used: dict[str, int], other: Object, expected: int
) -> None:
    assert wanted(used, pod("a"), pod("b"), other) == expected


def test_an_average_value_is_a_target_too() -> None:
    metrics = {name: PodMetric(300, NOW, 15) for name in "ab"}
    groups = group([pod("a"), pod("b")], metrics, "memory", AutoscalerConfig(), NOW)
    assert replicas(groups, AverageValue(100), 2, TOLERANCES) == 6


def test_without_ready_pods_there_is_no_answer() -> None:
    with pytest.raises(MetricError, match="pods might be unready"):
        wanted({}, pod("a", phase="Pending"))


def behaving(up: Object | None = None, down: Object | None = None, **spec: Any) -> Object:
    """With the defaults that the API server fills in."""
    everything = {"type": "Percent", "value": 100, "periodSeconds": 15}
    rules = {"selectPolicy": "Max", "policies": [everything]}
    behavior = {"scaleUp": {**rules, **(up or {})}, "scaleDown": {**rules, **(down or {})}}
    return {"maxReplicas": 100, "behavior": behavior, **spec}


def policy(type_: str, value: int, seconds: int = 60) -> Object:
    return {"type": type_, "value": value, "periodSeconds": seconds}


@pytest.mark.parametrize(
    ("spec", "current", "desired", "expected", "reason"),
    [
        ({"maxReplicas": 9}, 3, 5, 5, "DesiredWithinRange"),
        ({"maxReplicas": 9}, 3, 50, 6, "ScaleUpLimit"),
        ({"maxReplicas": 9}, 6, 50, 9, "TooManyReplicas"),
        ({"maxReplicas": 9, "minReplicas": 2}, 3, 1, 2, "TooFewReplicas"),
        (behaving({"policies": [policy("Pods", 2)]}), 10, 20, 12, "ScaleUpLimit"),
        (behaving({"policies": [policy("Percent", 15)]}), 10, 20, 12, "ScaleUpLimit"),
        (
            behaving({"policies": [policy("Pods", 1), policy("Percent", 50)]}),
            10,
            20,
            15,
            "ScaleUpLimit",
        ),
        (
            behaving(
                {"policies": [policy("Pods", 1), policy("Percent", 50)], "selectPolicy": "Min"}
            ),
            10,
            20,
            11,
            "ScaleUpLimit",
        ),
        (behaving(down={"policies": [policy("Pods", 3)]}), 10, 1, 7, "ScaleDownLimit"),
        (behaving(down={"policies": [policy("Percent", 25)]}), 10, 1, 7, "ScaleDownLimit"),
        (behaving(down={"selectPolicy": "Disabled"}), 10, 1, 10, "ScaleDownLimit"),
    ],
)
def test_limits(spec: Object, current: int, desired: int, expected: int, reason: str) -> None:
    limited = limit(spec, History(), current, desired, NOW, 300)
    assert (limited.replicas, limited.limit.reason) == (expected, reason)


def test_policies_count_what_was_done_in_their_period() -> None:
    spec, history = behaving({"policies": [policy("Pods", 4)]}), History()
    history.scale(+3, NOW - 30)
    assert limit(spec, history, 10, 20, NOW, 300).replicas == 11
    assert limit(spec, history, 10, 20, NOW + 31, 300).replicas == 14


@pytest.mark.parametrize("spec", [{"maxReplicas": 9}, behaving(maxReplicas=9)])
def test_a_target_shrinks_when_it_was_not_needed_for_a_while(spec: Object) -> None:
    history = History()
    assert limit(spec, history, 5, 5, NOW, 300).replicas == 5
    held = limit(spec, history, 5, 2, NOW + 100, 300)
    assert (held.replicas, held.stable.reason) == (5, "ScaleDownStabilized")
    assert limit(spec, history, 5, 2, NOW + 301, 300).replicas == 2


def test_a_target_grows_only_after_its_window_if_it_has_one() -> None:
    spec, history = behaving({"stabilizationWindowSeconds": 60}), History()
    history.recommend(5, NOW)
    held = limit(spec, history, 5, 8, NOW + 30, 300)
    assert (held.replicas, held.stable.reason) == (5, "ScaleUpStabilized")
    assert limit(spec, history, 5, 8, NOW + 61, 300).replicas == 8


class Load(FakeNodeLogs):
    """A node whose pods use `memory` bytes each."""

    def __init__(self) -> None:
        super().__init__()
        self.memory = 0
        self.world: World | None = None

    @asynccontextmanager
    async def open(
        self, address: NodeAddress, path: str, query: Mapping[str, str]
    ) -> AsyncIterator[LogStream]:
        assert self.world is not None
        used = {
            "cpu": {"time": timestamps.format_time(NOW), "usageNanoCores": 0},
            "memory": {"workingSetBytes": self.memory},
        }
        pods = [
            {"podRef": {"uid": meta.uid(each)}, "containers": [{"name": "main", **used}], **used}
            for each in await self.world.list(kinds.POD)
        ]
        body = {"node": {"nodeName": "n", **used}, "pods": pods, "windowSeconds": 15}
        yield FakeLog(200, [orjson.dumps(body)])


def node() -> Object:
    status = {
        "addresses": [{"type": "InternalIP", "address": "127.0.0.9"}],
        "daemonEndpoints": {"kubeletEndpoint": {"Port": 10250}},
    }
    return {"metadata": {"name": "n"}, "status": status}


@pytest.mark.release
async def test_a_deployment_follows_its_load_up_and_down() -> None:
    load = Load()
    async with running(FAST, nodes=load) as world:
        load.world = world
        world.run_pods()
        await world.make(kinds.NODE, node())
        await world.make(kinds.DEPLOYMENT, deployment())
        load.memory = 200 << 20
        await world.make(kinds.HORIZONTAL_POD_AUTOSCALER, autoscaler("web"))
        await world.until_counts("web", readyReplicas=3)
        load.memory = 1 << 20
        await world.until_counts("web", readyReplicas=1)

        async def reports() -> bool:
            status = (await world.get(kinds.HORIZONTAL_POD_AUTOSCALER, "web"))["status"]
            return bool(status["currentReplicas"] == 1 == status["desiredReplicas"])

        await world.until("the status says so", reports)
        events = [each["message"] for each in await world.list(kinds.EVENT)]
        reason = "memory resource utilization (percentage of request) above target"
        assert f"New size: 3; reason: {reason}" in events


@pytest.mark.release
@pytest.mark.parametrize(
    ("container", "each", "expected", "winner"),
    [
        ("main", "20Mi", 3, "memory resource above"),
        ("main", "1Gi", 2, "memory resource utilization (percentage of request) above"),
        ("absent", "20Mi", 2, "memory resource utilization (percentage of request) above"),
    ],
)
async def test_the_metric_that_asks_for_the_most_wins(
    container: str, each: str, expected: int, winner: str
) -> None:
    """The pod's own metric asks for two. One that cannot be had does not keep it from growing."""
    target = {"type": "AverageValue", "averageValue": each}
    source = {"name": "memory", "container": container, "target": target}
    metric = {"type": "ContainerResource", "containerResource": source}
    load = Load()
    load.memory = 60 << 20
    async with running(FAST, nodes=load) as world:
        load.world = world
        world.run_pods()
        await world.make(kinds.NODE, node())
        await world.make(kinds.DEPLOYMENT, deployment())
        await world.make(kinds.HORIZONTAL_POD_AUTOSCALER, autoscaler("web", metric))

        async def rescaled() -> bool:
            said = [one["message"] for one in await world.list(kinds.EVENT)]
            return f"New size: {expected}; reason: {winner} target" in said

        await world.until("it is scaled by that metric", rescaled)


@pytest.mark.parametrize(
    ("fields", "counts_as"),
    [
        ({"deleting": True}, ""),
        ({"phase": "Failed"}, ""),
        ({"startTime": None}, "unready"),
        ({"status": {"conditions": []}}, "unready"),
        (started(14), "unready"),
        (started(15), "ready"),
        (started(299) | {"ready": False, "ready_at": NOW - 99}, "unready"),
        (started(300) | {"ready": False, "ready_at": NOW - 270}, "ready"),
        (started(300) | {"ready": False, "ready_at": NOW - 271}, "unready"),
    ],
)
def test_the_cpu_of_a_starting_pod_does_not_count(fields: Object, counts_as: str) -> None:
    pods, metrics = [pod("b", **fields), pod("a")], dict.fromkeys("ab", PodMetric(1, NOW, 15))
    found = group(pods, metrics, "cpu", AutoscalerConfig(), NOW)
    assert ("b" in found.ready, "b" in found.unready) == (
        counts_as == "ready",
        counts_as == "unready",
    )
    assert not group(pods, metrics, "memory", AutoscalerConfig(), NOW).unready


@pytest.mark.parametrize(
    ("used", "other", "percent", "current", "expected"),
    [
        (450, "Failed", 50, 9, 9),
        (550, "Failed", 50, 9, 9),
        (500, "Running", 50, 3, 3),
        (0, "Running", 50, 4, 2),
        (400, "Running", 200, 4, 2),
        (400, "Running", 50, 4, 4),
        (0, "Running", 50, 1, 1),
        (700, "Running", 50, 4, 4),
        (570, "Running", 50, 9, 9),
        (900, "Running", 50, 9, 9),
        (700, "Pending", 50, 4, 4),
        (400, "Pending", 50, 4, 3),
    ],
)
def test_a_fourth_pod_without_metrics_never_turns_the_direction(
    used, other, percent, current, expected
) -> None:
    pods = [*map(pod, "abc"), pod("d", phase=other)]
    assert wanted(dict.fromkeys("abc", used), *pods, percent=percent, current=current) == expected


@pytest.mark.parametrize(("window", "seconds"), [("250ms", 0.25), ("2m3.5s", 123.5), ("1m", 60)])
def test_the_window_is_a_duration_of_go(window: str, seconds: float) -> None:
    sample = {
        "timestamp": timestamps.format_time(NOW),
        "window": window,
        "metadata": {"name": "a"},
        "containers": [{"name": "main", "usage": {"cpu": "1"}}],
    }
    assert measured([sample], "cpu")["a"].window == seconds


def test_the_requests_of_a_whole_pod_replace_those_of_its_containers() -> None:
    pods = [pod("a", requests={"cpu": "1"}, resources={"requests": {"cpu": "3"}})]
    assert (requests(pods, "cpu"), requests(pods, "cpu", "main")) == ({"a": 3000}, {"a": 1000})
    for arguments in (["memory"], ["cpu", "absent"]):
        with pytest.raises(MetricError):
            requests(pods, *arguments)


def test_a_total_is_shared_by_the_pods_that_run_and_are_ready() -> None:
    pods = [pod("a"), pod("b", ready=False), pod("c", phase="Pending")]
    target = {"type": "Value", "value": "2", "averageValue": "1"}
    assert replicas_for_total(9000, target, pods, 3, TOLERANCES) == (5, {"value": "9"})
    assert replicas_for_total(9000, target, [], 0, TOLERANCES) == (5, {"value": "9"})
    assert replicas_for_total(9000, target | {"type": "AverageValue"}, [], 7, TOLERANCES) == (
        9,
        {"averageValue": "1286m"},
    )
    for useless in (target, {}):
        with pytest.raises(MetricError):
            replicas_for_total(9000, useless, [], 3, TOLERANCES)


@pytest.mark.parametrize("reason", ["UpLimit", "DownLimit", "UpStabilized", "DownStabilized"])
def test_an_advance_waits_for_a_limit_that_passes_but_not_for_disabled_scaling(reason) -> None:
    active = {"type": "ScalingActive", "status": "True"}
    limited = {"reason": f"Scale{reason}"}
    for way in ("Up", "Down"):
        spec = {"behavior": {f"scale{way}": {"selectPolicy": "Disabled"}}}
        assert is_held_back(spec, {"conditions": [active, limited]}) is (reason != f"{way}Limit")
    for listed in (None, [active], [limited]):
        assert not is_held_back({}, {"conditions": listed})


@pytest.mark.parametrize(
    ("used", "unready", "missing", "current", "expected"),
    [
        (10, "x", "y", 1, 1),
        (10, "", "y", 9, 9),
        (15, "x", "", 2, 2),
        (15, "x", "y", 9, 9),
        (30, "x", "y", 4, 6),
        (30, "x", "y", 5, 6),
        (30, "x", "y", 7, 7),
        (30, "vwx", "y", 2, 2),
        (16, "", "y", 2, 2),
        (18, "", "y", 3, 4),
        (4, "x", "y", 4, 2),
        (4, "x", "y", 1, 1),
        (9, "", "y", 9, 9),
    ],
)
def test_two_pods_with_a_target_of_ten_are_joined_by_silent_ones(
    used, unready, missing, current, expected
) -> None:
    groups = Groups(dict.fromkeys("ab", used), set(unready), set(missing))
    assert replicas(groups, AverageValue(10), current, TOLERANCES) == expected


def test_utilization_is_a_whole_percentage_of_what_the_measured_pods_request() -> None:
    target = Utilization(50, {"a": 300, "b": 1000, "c": 0})
    assert target.status({"a": 2000, "stranger": 9}) == {"averageUtilization": 666}
    assert (target.share("b"), Utilization(150, {"b": 1000}).share("b")) == (1000, 1500)
    with pytest.raises(MetricError, match="no metrics returned matched known pods"):
        target.ratio({"c": 1})
    with pytest.raises(MetricError, match="no pods returned by selector"):
        wanted({})
    with pytest.raises(MetricError, match="missing request for cpu"):
        requests([pod("a")], "cpu")
    assert [amount_text(1_024_000, each) for each in ("memory", "cpu")] == ["1Ki", "1024"]


def test_a_total_within_the_tolerance_changes_nothing() -> None:
    pods = [pod("a"), manifests.pod("new")]
    for field, total in (("value", 1100), ("averageValue", 5500)):
        assert replicas_for_total(total, {field: "1"}, pods, 5, TOLERANCES) == (5, {field: "1100m"})
    assert replicas_for_total(1100, {"value": "1"}, pods, 1, TOLERANCES)[0] == 1


@pytest.mark.parametrize(("change", "desired"), [(5, 20), (-5, 1)])
def test_a_policy_that_is_overdrawn_or_absent_never_turns_the_direction(change, desired) -> None:
    for policies in ([policy("Pods", 8)], None):
        history = History()
        rules = {"policies": policies}
        history.scale(change, NOW - 2)
        history.scale(change, NOW - 1)
        assert limit(behaving(rules, rules), history, 10, desired, NOW, 0).replicas == 10


def test_percentages_are_exact_and_a_wish_at_the_limit_is_within_range() -> None:
    rules = {"policies": [policy("Percent", 10)]}
    spec = behaving(rules, rules, maxReplicas=9999)
    found = [limit(spec, History(), 1000, wish, NOW, 0) for wish in (899, 900, 1100, 1101)]
    assert [(each.replicas, each.is_limited) for each in found] == [
        (900, True),
        (900, False),
        (1100, False),
        (1100, True),
    ]


def test_an_earlier_wish_holds_for_up_to_an_hour_but_by_default_not_upward() -> None:
    history = History([(NOW - 3599, 6)])
    for _ in range(2):
        held = limit({"maxReplicas": 9}, history, 4, 5, NOW, 3600)
        assert (held.replicas, held.stable.reason) == (6, "ScaleDownStabilized")
    assert limit(behaving(), history, 4, 8, NOW, 300).replicas == 8
