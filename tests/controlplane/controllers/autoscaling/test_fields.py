"""What each field of a HorizontalPodAutoscaler does. The metrics APIs give fixed answers."""

from podling.controlplane.controllers.autoscaling import autoscaler_limits
from podling.kube.objects import meta
from podling.kube.objects.timestamps import format_time
from tests.controlplane.bench import on_bench
from tests.controlplane.tables import check, given
from tests.fields import fields_read, missing_rows
from tests.twin import objects as a

SCALER = "HorizontalPodAutoscaler"
USUAL = a.autoscaler(None, 9)["spec"]
ROOT = "GET /apis/{}.metrics.k8s.io"


def metric(kind, source, **target):
    [field] = target
    target["type"] = {
        "averageUtilization": "Utilization",
        "averageValue": "AverageValue",
        "value": "Value",
    }[field]
    return {"type": kind, kind[0].lower() + kind[1:]: source | {"target": target}}


def measuring(kind, source, current, replicas, **target):
    status = {"type": kind, kind[0].lower() + kind[1:]: source | {"current": current}}
    return given(metrics=[metric(kind, source, **target)]).then(
        replicas=replicas, currentMetrics=[status]
    )


def failing(kind, source):
    row = given(metrics=[metric(kind, source, averageValue="1")])
    reasons = [f"Warning FailedGet{kind}Metric", "Warning FailedComputeMetricsReplicas"]
    return row.then(replicas=2, ScalingActive=f"False FailedGet{kind}Metric", events=reasons)


def queue(value, **spec):
    return given(metrics=[metric("External", LOAD, value=value)], **spec)


LOAD, UNKNOWN = {"metric": {"name": "load"}}, {"metric": {"name": "unknown"}}
NARROWED = {"metric": {"name": "load", "selector": {"matchLabels": {"verb": "get"}}}}
OF_JOB = {"describedObject": {"apiVersion": "batch/v1", "kind": "Job", "name": "x"}}
OF_NAMESPACE = {"describedObject": {"kind": "Namespace", "name": "default"}}
AT_ONCE = {"stabilizationWindowSeconds": 0}
BROKEN = metric("Pods", UNKNOWN, averageValue="1")
LOOP = [
    given().then(
        replicas=3,
        currentReplicas=2,
        desiredReplicas=3,
        observedGeneration=1,
        scaled=True,
        AbleToScale="True SucceededRescale",
        ScalingActive="True ValidMetricFound",
        ScalingLimited="False DesiredWithinRange",
        ScaledToZero="False NotScaledToZero",
        events=["Normal SuccessfulRescale"],
        queries=[{"labelSelector": "app=web", "limit": "500"}],
    ),
    given(maxReplicas=2).then(
        replicas=2,
        scaled=False,
        AbleToScale="True ReadyForNewScale",
        ScalingLimited="True TooManyReplicas",
    ),
    given(maxReplicas=1).then(replicas=1, queries=[]),
    given(minReplicas=5).when(replicas=1).then(replicas=5, queries=[]),
    given()
    .when(replicas=0)
    .then(replicas=0, ScalingActive="False ScalingDisabled", AbleToScale="True SucceededGetScale"),
    given(scaleTargetRef={"kind": "ReplicationController", "name": "x"}).then(
        AbleToScale="False FailedGetScale", events=["Warning FailedGetScale"], desiredReplicas=0
    ),
    measuring(
        "Resource",
        {"name": "cpu"},
        {"averageUtilization": 100, "averageValue": "2"},
        4,
        averageUtilization=50,
    ),
    measuring("Resource", {"name": "memory"}, {"averageValue": "6Mi"}, 3, averageValue="4Mi"),
    measuring(
        "ContainerResource",
        {"name": "cpu", "container": "main"},
        {"averageUtilization": 150, "averageValue": "1500m"},
        3,
        averageUtilization=100,
    ),
    measuring("Pods", LOAD, {"averageValue": "6"}, 3, averageValue="4"),
    measuring("Object", LOAD | OF_JOB, {"value": "6"}, 3, value="5"),
    measuring("Object", LOAD | OF_NAMESPACE, {"averageValue": "3"}, 3, averageValue="2"),
    measuring("External", LOAD, {"averageValue": "6"}, 3, averageValue="5"),
    given(metrics=[metric("Pods", NARROWED, averageValue="6")]).then(
        queries=[{"labelSelector": "app=web", "metricLabelSelector": "verb=get"}]
    ),
    given(metrics=[metric("Object", NARROWED | OF_JOB, value="6")]).then(
        queries=[{"metricLabelSelector": "verb=get"}]
    ),
    given(metrics=[metric("External", NARROWED, averageValue="5900m")]).then(
        replicas=2, queries=[{"labelSelector": "verb=get"}]
    ),
    given(
        metrics=[metric("External", {"metric": {"name": "load", "selector": {}}}, value="11")]
    ).then(replicas=2, queries=[{}]),
    failing("Pods", UNKNOWN),
    failing("External", UNKNOWN),
    failing("Object", UNKNOWN | OF_JOB),
    failing("ContainerResource", {"name": "cpu", "container": "none"}),
    given(metrics=[BROKEN, *queue("8").spec["metrics"]]).then(replicas=3, types=["", "External"]),
    given(metrics=[BROKEN, *queue("12").spec["metrics"]]).then(
        ScalingActive="True ValidMetricFound"
    ),
    given(metrics=[BROKEN, *queue("99").spec["metrics"]]).then(
        ScalingActive="False FailedGetPodsMetric"
    ),
    queue("11", behavior={"scaleUp": {"tolerance": "0"}, "scaleDown": {}}).then(replicas=3),
    queue("24", behavior={}).then(replicas=2, AbleToScale="True ScaleDownStabilized"),
    queue("24", behavior={"scaleDown": AT_ONCE, "scaleUp": {}}).then(replicas=1),
    queue("24", behavior={"scaleDown": AT_ONCE | {"tolerance": "0.5"}}).then(replicas=2),
]
TO_ZERO = queue("4", minReplicas=0, behavior={"scaleDown": AT_ONCE})


def serve_metrics(bench):
    """Two pods each request 2 CPUs, use 2 CPUs and 6Mi, and have a `load` of 6."""
    usage = {"main": "1500m", "side": "500m"}
    containers = [{"name": n, "image": "x", "resources": {"requests": {"cpu": "1"}}} for n in usage]
    bench.create(a.deployment(2), *(a.pod(name, *containers) for name in "pq"))
    for name in "pq":
        bench.become("ready", name)
    used = [{"name": name, "usage": {"cpu": cpu, "memory": "3Mi"}} for name, cpu in usage.items()]
    sample = {"timestamp": format_time(bench.clock() + 99), "window": "15s", "containers": used}
    loads = [{"describedObject": {"name": name}, "value": "6"} for name in "pq"]
    bench.link.answers |= {
        ROOT.format("custom"): (200, {"versions": [{"version": "v1beta2"}]}),
        ROOT.format("external"): (200, {"versions": [{"version": "v1beta1"}]}),
        "GET pods": (200, {"items": [sample | {"metadata": {"name": name}} for name in "pq"]}),
        "GET pods/[*]/load": (200, {"items": loads}),
        "GET load": (200, {"items": loads}),
        "GET jobs.batch/x/load": (200, {"items": loads[:1]}),
        "GET metrics/load": (200, {"items": loads[:1]}),
        "GET *unknown": (200, {}),
    }


def size(bench):
    return bench.get("Deployment")["spec"]["replicas"]


@on_bench("horizontalpodautoscaling")
def test_each_metric_and_bound_has_its_effect(bench):
    def outcome(spec, replicas=2):
        if size(bench) != replicas:
            bench.change("Deployment", replicas=replicas)
        bench.create(a.thing(SCALER, spec=USUAL | spec))
        asked = [each for _, each in bench.link.requests if "metrics.k8s.io/" in each.path]
        found = bench.status(SCALER) | bench.conditions(SCALER)
        found |= {
            "replicas": size(bench),
            "events": list(bench.events),
            "scaled": "lastScaleTime" in found,
            "queries": [each.query for each in asked],
            "types": [each.get("type") for each in found.get("currentMetrics") or ()],
        }
        bench.delete(SCALER)
        bench.wait(15)
        return found

    serve_metrics(bench)
    check(LOOP, outcome)


@on_bench("horizontalpodautoscaling")
def test_a_workload_shrinks_to_nothing_and_comes_back_within_its_policy(bench):
    serve_metrics(bench)
    busy, bench.link.answers["GET load"] = (
        bench.link.answers["GET load"],
        (200, {"items": [{"value": "0"}]}),
    )
    with bench.refusing("PUT deployments/*"):
        bench.create(a.thing(SCALER, spec=USUAL | TO_ZERO.spec))
    assert (*bench.events, *bench.sources) == ("Warning FailedRescale", "horizontal-pod-autoscaler")
    assert bench.conditions(SCALER)["AbleToScale"] == "False FailedUpdateScale"
    bench.rests_for(15)
    assert (
        bench.events["Normal SuccessfulRescale"] == "New size: 0; reason: All metrics below target"
    )
    assert bench.conditions(SCALER)["ScaledToZero"] == "True ScaledToZero"
    bench.link.answers["GET load"] = busy
    bench.change(SCALER, behavior={"scaleUp": {"policies": [PODS]}})
    assert (
        bench.events["Normal SuccessfulRescale"]
        == "New size: 3; reason: external metric load(nil) above target"
    )
    bench.wait(30)
    assert size(bench) == 4
    bench.create(a.thing(SCALER, "rival", spec=USUAL))
    assert bench.conditions(f"{SCALER}/rival")["ScalingActive"] == "False AmbiguousSelector"
    assert "Warning AmbiguousSelector" in bench.events
    bench.delete(f"{SCALER}/rival")
    bench.wait(15)
    assert bench.conditions(SCALER)["ScalingActive"] == "True ValidMetricFound"


def limit(spec, current=10, earlier=None):
    """Return where the metrics' wishes for 99 and for 0 lead. `earlier` was wished 30 s ago."""
    found = {}
    for direction, desired in (("up", 99), ("down", 0)):
        history = autoscaler_limits.History([(0, earlier)] if earlier else [])
        limited = autoscaler_limits.limit(
            {"maxReplicas": 50} | spec, history, current, desired, 30, 300
        )
        why = limited.limit if limited.is_limited else limited.stable
        found[direction] = f"{limited.replicas} {why.reason}"
    return found


def ruled(*policies, **rules):
    return given(behavior=dict.fromkeys(("scaleUp", "scaleDown"), rules | {"policies": policies}))


PODS = {"type": "Pods", "value": 2, "periodSeconds": 60}
PERCENT = {"type": "Percent", "value": 31, "periodSeconds": 60}
BY_TWO = {"up": "12 ScaleUpLimit", "down": "8 ScaleDownLimit"}
LIMITS = [
    given().then(up="20 ScaleUpLimit", down="1 TooFewReplicas"),
    given().when(current=1).then(up="4 ScaleUpLimit"),
    given(minReplicas=3, maxReplicas=20).then(up="20 TooManyReplicas", down="3 TooFewReplicas"),
    ruled(PODS, PERCENT).then(up="14 ScaleUpLimit", down="6 ScaleDownLimit"),
    ruled(PODS, PERCENT, selectPolicy="Min").then(**BY_TWO),
    ruled(PODS, selectPolicy="Disabled").then(up="10 ScaleUpLimit", down="10 ScaleDownLimit"),
    ruled(PODS).when(earlier=9).then(up="12 ScaleUpLimit", down="9 ScaleDownStabilized"),
    ruled(PODS, stabilizationWindowSeconds=30).when(earlier=11).then(**BY_TWO),
    ruled(PODS, stabilizationWindowSeconds=31)
    .when(earlier=11)
    .then(up="11 ScaleUpStabilized", down="10 ScaleDownStabilized"),
]


def test_each_rule_of_the_behavior_has_its_effect():
    check(LIMITS, limit)


def test_each_field_that_is_read_has_its_rows():
    sources = ["controlplane/controllers/autoscaling"]
    read = fields_read(
        "autoscaling.v2.HorizontalPodAutoscalerSpec", sources=sources, opaque=["LabelSelector"]
    )
    invalid = ["HPAScalingRules.policies", "HPAScalingRules.selectPolicy"]
    invalid += [f"MetricTarget.{each}" for each in ("averageUtilization", "averageValue", "value")]
    specs = [row.spec for row in (*LOOP, TO_ZERO, *LIMITS)]
    assert not missing_rows(read, specs, [f"{each} zero" for each in invalid])


@on_bench("horizontalpodautoscaling")
def test_a_target_needs_a_known_kind_and_a_selector_that_can_be_read(bench):
    for selector, reason in (("", "SelectorRequired"), ("=", "InvalidSelector")):
        scale = {"spec": {"replicas": 1}, "status": {"selector": selector}}
        bench.link.answers["GET deployments/web/scale"] = 200, scale
        bench.create(a.thing(SCALER, reason.lower(), spec=USUAL))
        assert list(bench.events) == [f"Warning {reason}", "Warning FailedComputeMetricsReplicas"]
        assert (
            bench.conditions(f"{SCALER}/{reason.lower()}")["ScalingActive"]
            == "False InvalidSelector"
        )
    bench.change(SCALER, scaleTargetRef={"kind": "Gadget"})
    assert bench.events == {
        "Warning FailedGetScale": 'no matches for kind "Gadget" in group "apps"'
    }


def summary(bench, **spec):
    """Return the message of a new autoscaler's last Event."""
    bench.change("Deployment", replicas=2)
    bench.create(a.thing(SCALER, spec=USUAL | spec))
    text = bench.link.events[-1]["message"]
    bench.delete(SCALER)
    return text


@on_bench("horizontalpodautoscaling")
def test_the_event_names_the_metric_that_asks_for_the_most(bench):
    serve_metrics(bench)
    cpu = {"name": "cpu"}
    share = "utilization (percentage of request)"
    for winner, called in (
        (metric("Resource", cpu, averageValue="1"), "cpu resource"),
        (metric("Resource", cpu, averageUtilization=50), f"cpu resource {share}"),
        (
            metric("ContainerResource", cpu | {"container": "main"}, averageUtilization=75),
            f"cpu container resource {share}",
        ),
        (metric("Pods", LOAD, averageValue="3"), "pods metric load"),
        (metric("Object", LOAD | OF_JOB, value="3"), "Job metric load"),
        (metric("External", NARROWED, value="6"), "external metric load(verb=get)"),
    ):
        text = summary(bench, metrics=[*queue("8").spec["metrics"], winner])
        assert text == f"New size: 4; reason: {called} above target"


@on_bench("horizontalpodautoscaling")
def test_the_event_names_the_first_metric_that_cannot_be_had(bench):
    serve_metrics(bench)
    bench.link.answers["GET pods"] = 200, {"items": []}
    cpu = {"name": "cpu"}
    none = "no metrics returned from {} metrics API".format
    silent = f"unable to get metrics for resource cpu: {none('resource')}"
    for broken, called, why in (
        (
            metric("Resource", cpu, averageValue="1"),
            "cpu resource",
            f"failed to get cpu usage: {silent}",
        ),
        (
            metric("ContainerResource", cpu | {"container": "main"}, averageUtilization=1),
            "main container",
            f"failed to get cpu utilization: {silent}",
        ),
        (BROKEN, "pods", f"unable to get metric unknown: {none('custom')}"),
        (
            metric("Object", UNKNOWN | OF_JOB, value="1"),
            "object",
            f"unable to get metric unknown on Job default/x: {none('custom')}",
        ),
        (
            metric("External", UNKNOWN, value="1"),
            "unknown external",
            f"unable to get external metric default/unknown/nil: {none('external')}",
        ),
    ):
        assert summary(bench, metrics=[broken, BROKEN]) == (
            "invalid metrics (2 invalid out of 2), "
            f"first error is: failed to get {called} metric value: {why}"
        )
    asked = a.thing(SCALER, spec=USUAL)
    with bench.refusing("GET pods"):
        bench.create(asked)
    assert bench.told[0].endswith("unable to fetch metrics from resource metrics API: no")
    assert len(bench.told) == 2
    assert bench.link.requests[1][1].path == "/apis/metrics.k8s.io/v1beta1/namespaces/default/pods"


@on_bench("horizontalpodautoscaling")
def test_a_steady_autoscaler_only_polls_and_one_that_is_held_back_is_waited_for(bench):
    serve_metrics(bench)
    bench.create(a.thing(SCALER, spec=USUAL | queue("12", minReplicas=2).spec))
    assert bench.conditions(SCALER)["ScalingActive"] == "True ValidMetricFound"
    assert meta.resource_version(bench.sent("PUT *")[0])
    bench.wait(15)
    assert (bench.writes, bench.timers) == ([], [(15, "REPEATING")])
    bench.change(SCALER, **queue("24", minReplicas=1).spec)
    assert bench.timers == [(14, "EXACT")]
    bench.skip(300)
    [scale] = bench.sent("PUT deployments/web/scale")
    [written] = bench.sent("PUT */status")
    assert (scale["metadata"], scale["spec"]) == (
        {"name": "web", "namespace": "default"},
        {"replicas": 1},
    )
    assert not meta.resource_version(written), "no conflict may lose ScaledToZero"
    bench.change("Deployment", replicas=0)
    bench.wait(15)
    assert not bench.status(SCALER).get("currentMetrics")


@on_bench("horizontalpodautoscaling", disabled_gates=frozenset({"HPAGeneration", "HPAScaleToZero"}))
def test_an_autoscaler_of_an_earlier_version_looks_only_once_in_a_period(bench):
    bench.create(a.deployment(1), a.autoscaler(2, 9))
    assert not bench.asked
    bench.change(SCALER, scaleTargetRef={"apiVersion": "apps/v1beta2"})  # It is no longer served.
    bench.rests_for(14)
    assert (size(bench), bench.conditions(SCALER)) == (2, {"AbleToScale": "True SucceededRescale"})
    assert "observedGeneration" not in bench.status(SCALER)


@on_bench("horizontalpodautoscaling")
def test_autoscalers_are_rivals_if_they_share_one_pod_in_one_namespace(bench):
    def is_ambiguous(name, selector, namespace="default"):
        scale = {"spec": {"replicas": 1}, "status": {"selector": selector}}
        bench.link.answers["GET *replicationcontrollers/x/scale"] = 200, scale
        spec = USUAL | {"scaleTargetRef": {"kind": "ReplicationController", "name": "x"}}
        bench.create(a.meta(a.thing(SCALER, name, spec=spec), namespace=namespace))
        return "Warning AmbiguousSelector" in bench.events

    bench.create(a.pod("p"), a.pod("q", labels={"app": "db"}), a.pod("r", labels={"app": "x"}))
    assert not is_ambiguous("far", "app", "kube-system")
    assert not is_ambiguous("web", "app=web")
    assert not is_ambiguous("db", "app=db")
    assert is_ambiguous("all", "app")
    assert [each["message"] for each in bench.link.events] == 2 * [
        "pods by selector app are controlled by more than one HPA "
        "(e.g. [default/all default/db default/web])"
    ]


@on_bench("horizontalpodautoscaling")
def test_a_workload_at_zero_comes_back_when_its_minimum_is_raised(bench):
    serve_metrics(bench)
    bench.link.answers["GET load"] = 200, {"items": [{"value": "0"}]}
    bench.create(a.thing(SCALER, spec=USUAL | TO_ZERO.spec))
    assert size(bench) == 0
    bench.change(SCALER, minReplicas=2)
    assert bench.told == ["Normal SuccessfulRescale: New size: 2; reason: All metrics below target"]
