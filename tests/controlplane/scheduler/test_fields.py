"""What each field of a pod does to the choice of its node.

The nodes `a` and `b` are in the zone `east`, and `c` is in `west`. `a` may have a resident pod,
and `c` a taint.
"""

from podling.controlplane.scheduler import preemption
from podling.controlplane.scheduler.cycle import Cycle
from podling.controlplane.scheduler.pod_info import pod_info
from podling.controlplane.scheduler.snapshot import Snapshot
from tests.controlplane.scheduler.objects import a_node, a_pod, a_profile, expression, pod
from tests.controlplane.tables import check, given
from tests.fields import fields_read, missing_rows
from tests.twin.objects import HOST, WEB, beside, preferred, required, spread, term, uses

PROFILE = a_profile()


def schedule(spec, resident=None, taint=None):
    made = a_pod(labels=WEB, **spec)
    there = pod("resident", **{"labels": WEB, "nodeName": "a"} | (resident or {}))
    running = [] if resident is None else [pod_info(there, {"team": "one"})]
    taints = [{"key": "gpu", "value": "yes", "effect": taint}] if taint else []
    nodes = [
        a_node("a", running, labels={"zone": "east", "rack": "1"}),
        a_node("b", labels={"zone": "east", "rack": "2"}, images={"big:latest": 2**30}),
        a_node("c", labels={"zone": "west"}, taints=taints),
    ]
    cycle = Cycle(made, Snapshot.of(nodes), PROFILE)
    fits = [] if cycle.rejection else [each for each in nodes if not cycle.filter(each)]
    scores = dict(zip(fits, cycle.score(fits) if fits else (), strict=True))
    found = None if fits else preemption.preempt(made, cycle.snapshot, PROFILE, [])
    return {
        "fits": "".join(each.facts.name for each in fits),
        "best": "".join(each.facts.name for each in fits if scores[each] == max(scores.values())),
        "preempts": isinstance(found, preemption.Preemption),
        "queue": made.scheduler_name if made.waits and PROFILE.may_enqueue(made) else None,
        "claims": [*made.claims, *made.resource_claims],
    }


def cpus(amount, **more):
    return {"name": "c", "resources": {"requests": {"cpu": amount}}, **more}


def listening(restart=None, **port):
    return [{"name": "c", "restartPolicy": restart, "ports": [{"containerPort": 80, **port}]}]


def on_nodes(*terms):
    return given(affinity=required("nodeAffinity", {"nodeSelectorTerms": list(terms)}))


def wish(weight, **what):
    return {"weight": weight, **what}


def tolerating(**toleration):
    return given(tolerations=[toleration]).when(taint="NoSchedule")


def near(key="zone", kind="podAffinity", **more):
    return given(affinity=required(kind, [beside(key) | more])).when(resident={})


def apart(key="zone", **more):
    return near(key, "podAntiAffinity", **more)


def spreading(key="zone", nodes=None, **more):
    return given(topologySpreadConstraints=spread(key, **more), nodeSelector=nodes).when(
        resident={}
    )


def disk_rows(kind, field, shares=True, **usual):
    def disk(name="one", **more):
        return {"volumes": [{"name": "disk", kind: {field: name, **usual, **more}}]}

    yield given(**disk()).when(resident=disk(readOnly=True)).then(fits="bc")
    yield given(**disk(readOnly=True)).when(resident=disk()).then(fits="bc")
    yield given(**disk("two")).when(resident=disk()).then(fits="abc")
    readers = given(**disk(readOnly=True)).when(resident=disk(readOnly=True))
    yield readers.then(fits="abc" if shares else "bc")
    if kind == "rbd":
        yield given(**disk(pool="other")).when(resident=disk()).then(fits="abc")
        yield given(**disk(monitors=["x"])).when(resident=disk()).then(fits="abc")
        yield given(**disk(monitors=["x", "m"])).when(resident=disk()).then(fits="bc")


HALF = {"requests": {"cpu": "2"}}
ONLY_A = {"containers": [cpus("3")], "nodeSelector": {HOST: "a"}}
PORT = {"containers": listening(hostPort=80, hostIP="10.0.0.1", protocol="TCP")}
ABROAD = {"namespace": "other"}
EAST = {"zone": "east"}
BY_ZONE = wish(9, podAffinityTerm=beside("zone"))
ROWS = [
    given().then(fits="abc", best="abc", queue="default-scheduler", claims=[]),
    given().when(resident={}).then(best="bc"),
    given(nodeName="a").then(queue=None),
    given(schedulerName="other").then(queue="other"),
    given(schedulingGates=[{"name": "wait"}]).then(queue=None),
    given(containers=[{"name": "c", "image": "big"}]).then(best="b"),
    given(containers=[{"name": "c", "image": "big:1", "resources": {}}]).then(best="abc"),
    given(initContainers=[{"name": "c", "image": "big:latest"}]).then(best="b"),
    given(containers=[cpus("2")]).when(resident=HALF).then(fits="abc"),
    given(containers=[cpus("1"), cpus("1001m")]).when(resident=HALF).then(fits="bc"),
    given(containers=[cpus("0")]).when(resident={"requests": {"cpu": "5"}}).then(fits="abc"),
    given(containers=[cpus("3")], initContainers=[cpus("3")]).then(fits="abc"),
    given(initContainers=[cpus("5")]).then(fits=""),
    given(containers=[cpus("3")], initContainers=[cpus("3", restartPolicy="Always")]).then(fits=""),
    given(containers=[cpus("3")], overhead={"cpu": "2"}).then(fits=""),
    given(resources={}).then(fits="abc"),
    given(resources={"requests": {"memory": "9Gi"}}).then(fits=""),
    given(**ONLY_A).when(resident=HALF | {"priority": -1}).then(preempts=True),
    given(**ONLY_A, priority=0).when(resident=HALF).then(preempts=False),
    given(**ONLY_A, priority=1).when(resident=HALF).then(preempts=True),
    given(**ONLY_A, priority=1, preemptionPolicy="Never").when(resident=HALF).then(preempts=False),
    given(containers=listening()).when(resident={"containers": listening()}).then(fits="abc"),
    given(containers=listening(hostPort=80)).when(resident=PORT).then(fits="bc"),
    given(containers=listening(hostPort=81)).when(resident=PORT).then(fits="abc"),
    given(containers=listening(hostPort=80, protocol="UDP")).when(resident=PORT).then(fits="abc"),
    given(containers=listening(hostPort=80, hostIP="10.0.0.2"))
    .when(resident=PORT)
    .then(fits="abc"),
    given(**PORT).when(resident=PORT).then(fits="bc"),
    given(initContainers=listening(hostPort=80)).when(resident=PORT).then(fits="abc"),
    given(initContainers=listening("Always", hostPort=80)).when(resident=PORT).then(fits="bc"),
    given(nodeSelector=EAST).then(fits="ab"),
    given(affinity={}).then(best="abc"),
    given(affinity={"nodeAffinity": {}, "podAffinity": {}, "podAntiAffinity": {}}).then(best="abc"),
    on_nodes({}).then(fits=""),
    on_nodes(term("zone", "west"), term("rack", "1")).then(fits="ac"),
    on_nodes(term("rack", "1", operator="NotIn")).then(fits="bc"),
    on_nodes(term("rack", "1", operator="Gt")).then(fits="b"),
    on_nodes({"matchExpressions": [{"key": "rack", "operator": "Exists"}]}).then(fits="ab"),
    on_nodes({"matchFields": [expression("metadata.name", "In", "b")]}).then(fits="b"),
    given(
        affinity=preferred(
            "nodeAffinity",
            wish(1, preference=term("rack", "1")),
            wish(2, preference=term("rack", "2")),
        )
    ).then(fits="abc", best="b"),
    given(affinity=preferred("nodeAffinity", wish(1, preference=term("rack", "9")))).then(
        best="abc"
    ),
    given().when(taint="NoExecute").then(fits="ab"),
    given().when(taint="PreferNoSchedule").then(fits="abc", best="ab"),
    tolerating(operator="Exists").when(taint="PreferNoSchedule").then(best="abc"),
    tolerating(key="gpu", value="yes").then(fits="abc"),
    tolerating(key="gpu").then(fits="ab"),
    tolerating(key="other", operator="Exists").then(fits="ab"),
    tolerating(operator="Exists", effect="NoExecute", tolerationSeconds=9).then(fits="ab"),
    tolerating(operator="Exists", effect="NoExecute", tolerationSeconds=0)
    .when(taint="NoExecute")
    .then(fits="abc"),
    near().then(fits="ab"),
    near(HOST).then(fits="a"),
    near("rack").when(resident=None).then(fits="ab"),
    near(labelSelector=None).then(fits=""),
    apart().then(fits="c"),
    apart(labelSelector=None).then(fits="abc"),
    apart(labelSelector={}).when(resident={"labels": {}}).then(fits="c"),
    apart().when(resident=ABROAD).then(fits="abc"),
    apart(namespaces=["other"]).then(fits="abc"),
    apart(namespaces=["other"]).when(resident=ABROAD).then(fits="c"),
    apart(namespaceSelector={}).when(resident=ABROAD).then(fits="c"),
    apart(namespaceSelector={"matchLabels": {"team": "one"}}).when(resident=ABROAD).then(fits="c"),
    apart(namespaceSelector={"matchLabels": {"team": "two"}}).then(fits="abc"),
    given().when(resident=apart().spec).then(fits="c"),
    given().when(resident=near(HOST).spec).then(best="a"),
    given(affinity=preferred("podAffinity", BY_ZONE)).when(resident={}).then(best="b"),
    given(affinity=preferred("podAntiAffinity", BY_ZONE)).when(resident={}).then(best="c"),
    spreading().then(fits="c"),
    spreading().when(resident=ABROAD).then(fits="abc"),
    spreading().when(resident={"deleting": True}).then(fits="abc"),
    spreading("rack").then(fits="b"),
    spreading(maxSkew=2).then(fits="abc"),
    spreading(labelSelector=None).then(fits="abc"),
    spreading(labelSelector={}).then(fits="abc"),
    spreading(whenUnsatisfiable="ScheduleAnyway").then(fits="abc", best="c"),
    spreading("rack", whenUnsatisfiable="ScheduleAnyway").when(resident=None).then(best="ab"),
    spreading(nodes=EAST).then(fits="ab"),
    spreading(nodes=EAST, minDomains=2).then(fits=""),
    spreading(nodes=EAST, nodeAffinityPolicy="Ignore").then(fits=""),
    spreading().when(taint="NoSchedule").then(fits=""),
    spreading(nodeTaintsPolicy="Honor").when(taint="NoSchedule").then(fits="ab"),
    spreading(nodeTaintsPolicy="Honor").when(taint="PreferNoSchedule").then(fits="c"),
    *disk_rows("gcePersistentDisk", "pdName"),
    *disk_rows("awsElasticBlockStore", "volumeID", shares=False),
    *disk_rows("iscsi", "iqn"),
    *disk_rows("rbd", "image", monitors=["m"]),
    given(volumes=uses()).then(claims=[("data", False)]),
    given(volumes=[{"name": "tmp", "ephemeral": {"volumeClaimTemplate": {"spec": {}}}}]).then(
        claims=[("p-tmp", True)]
    ),
    given(resourceClaims=[{"name": "gpu", "resourceClaimName": "one"}]).then(
        claims=[("one", False)], fits=""
    ),
    given(resourceClaims=[{"name": "gpu", "resourceClaimTemplateName": "one"}]).then(
        claims=[("", True)], fits=""
    ),
]


def test_each_field_has_its_effect():
    check(ROWS, schedule)


def test_each_field_that_is_read_has_its_rows():
    sources = ["controlplane/scheduler/pod_info.py"]
    sources += [
        f"kube/objects/{name}.py" for name in ("node_selection", "pod_resources", "resource_claims")
    ]
    read = fields_read(
        "core.v1.PodSpec", sources=sources, opaque=["LabelSelector", "ImageVolumeSource"]
    )
    invalid = [
        "Container.restartPolicy zero",
        "PodResourceClaim.resourceClaimName zero",
        "TopologySpreadConstraint.minDomains zero",
        "Volume.ephemeral zero",
    ]
    # The sources name these for another type, or for another component.
    unread = [
        "ContainerPort.name",
        "PodSpec.restartPolicy",
        "ResourceRequirements.limits",
        "Volume.image",
    ]
    assert not missing_rows(read, [row.spec for row in ROWS], invalid + unread)
