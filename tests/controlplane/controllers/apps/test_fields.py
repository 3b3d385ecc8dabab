"""What each field of a ReplicaSet, Deployment, StatefulSet, DaemonSet and budget does."""

import pytest

from podling.controlplane.controllers import ownership
from podling.controlplane.controllers.apps import (
    daemon_pods,
    deployment_status,
    disruption,
    history,
    replicaset,
    stateful_claims,
    stateful_pods,
)
from podling.controlplane.controllers.apps.deployment import plan_deployment
from podling.kube.deployments import revisions
from podling.kube.objects import meta
from podling.kube.objects.timestamps import format_time
from tests.controlplane.controllers.objects import metadata, node, pod, replica_set, template
from tests.controlplane.tables import check, given
from tests.fields import fields_read, missing_rows
from tests.twin.objects import SELECTOR, WEB, rolling

NOW = 100.0
"""The pods have been ready for so long."""
REQUIRED = {"selector": SELECTOR, "template": template()}
HASH = "controller-revision-hash"


def workload(kind, spec, status=None):
    head = {"apiVersion": "apps/v1", "kind": kind, "metadata": metadata("web", generation=1)}
    return head | {"spec": REQUIRED | spec, "status": status or {}}


def names(objects):
    return " ".join(meta.name(each).removeprefix("web-") for each in objects)


def lettered(letters, name="web-{}".format, **fields):
    """One pod for each letter: `O`ld or `N`ew and ready, `o` or `n` and not ready, `F`ailed,
    `T`erminating, or `-` for none.
    """
    return [
        pod(
            name(number),
            labels=WEB | {HASH: "old" if letter in "Oo" else "new", "pod-template-generation": "1"},
            ready=letter.isupper(),
            phase="Failed" if letter == "F" else "Running",
            deleting=letter == "T",
            nodeName=str(number),
            **fields,
        )
        for number, letter in enumerate(letters)
        if letter != "-"
    ]


def expired_of_twelve(owner):
    made = [{"metadata": {"name": str(number)}, "revision": number} for number in range(12)]
    return len(history.expired(owner, made, {"11"}))


def replicate(spec, pods="", kind="ReplicaSet"):
    owner = workload(kind, spec)
    mine = ownership.claim(owner, ownership.selector(owner), lettered(pods, owner=owner)).mine
    plan = replicaset.plan_replica_set(owner, mine, [], NOW)
    again = replicaset.next_availability(owner, mine, NOW)
    did = {"create": plan.create, "delete": names(plan.delete), "again": again}
    return replicaset.plan_status(owner, mine, None, NOW) | did


REPLICAS = [
    given().then(create=1, replicas=0, observedGeneration=1),
    given(replicas=0).when(pods="N").then(create=0, delete="0"),
    given(replicas=3).when(pods="NFT").then(create=2, replicas=1, fullyLabeledReplicas=1),
    given(replicas=501).then(create=500),
    given().when(pods="Nn").then(delete="1", readyReplicas=1, availableReplicas=1, again=None),
    given(minReadySeconds=99).when(pods="N").then(availableReplicas=1, again=None),
    given(minReadySeconds=130).when(pods="N").then(availableReplicas=None, again=30),
    given(minReadySeconds=130).when(pods="T").then(again=None),
    given(template=template(app="db")).when(pods="N").then(fullyLabeledReplicas=None),
]
REPLICA_SET = [
    *REPLICAS,
    given(selector={"matchLabels": {"app": "db"}}).when(pods="N").then(create=1),
    given().when(pods="NFT").then(terminatingReplicas=1),
]
REPLICATION_CONTROLLER = [
    row._replace(spec={"selector": WEB} | row.spec).when(kind="ReplicationController")
    for row in [
        *REPLICAS,
        given(selector={"app": "db"}).when(pods="N").then(create=1),
        given().when(pods="T").then(terminatingReplicas=None),
    ]
]


def deploy(spec, new=None, old=(), status=None, sized=None):
    """`new` and each of `old` are the size of a ReplicaSet and its available pods."""
    owner = workload("Deployment", spec, status)
    notes = {"annotations": revisions.sizes(*sized)} if sized else {}
    olds = [
        replica_set(f"old{n}", *each, "web:0", created=n, **notes) for n, each in enumerate(old)
    ]
    newest = new and replica_set("new", *new, created=50, **notes)
    plan = plan_deployment(owner, [*olds, newest] if new else olds, old_pods_running=False)
    status = deployment_status.plan_status(owner, newest, olds, NOW)
    return {
        **status,
        **{each["type"]: f"{each['status']} {each['reason']}" for each in status["conditions"]},
        **{f"new_{key}": value for key, value in (plan.create or {}).get("spec", {}).items()},
        "scale": {meta.name(each.replica_set): each.replicas for each in plan.scale},
        "delete": names(plan.delete),
        "rolls": plan.rolling_out,
        "again": (wait := deployment_status.seconds_to_deadline(owner, status, NOW)) and int(wait),
    }


def ten(**settings):
    return given(replicas=10, strategy=rolling(**settings))


def stalled(reason="ReplicaSetUpdated", **counts):
    condition = {"type": "Progressing", "status": "True", "reason": reason}
    conditions = [condition | {"lastUpdateTime": format_time(40)}]
    return {"replicas": 2, "updatedReplicas": 2, "conditions": conditions, **counts}


DONE = {"replicas": 1, "updatedReplicas": 1, "availableReplicas": 1, "observedGeneration": 1}
WITH_HISTORY = {"new": (1, 1), "old": [(0, 0), (0, 0)], "status": DONE}
RECREATE = given(replicas=10, strategy={"type": "Recreate"})
LATE = given(replicas=2, progressDeadlineSeconds=59).when(new=(2, 0), status=stalled())
MOVES = {"Progressing": "True ReplicaSetUpdated", "again": 59}
DEPLOYMENT = [
    given().then(new_replicas=1, new_minReadySeconds=None, rolls=True, Progressing=None),
    given(replicas=0).then(new_replicas=0, Available="True MinimumReplicasAvailable"),
    given(minReadySeconds=7).then(new_minReadySeconds=7),
    given(template=template("web:0")).when(old=[(1, 1)]).then(new_replicas=None, scale={}),
    given(paused=True).when(old=[(1, 1)]).then(new_replicas=None, scale={}, rolls=False),
    given(paused=True, replicas=2).when(old=[(0, 0), (0, 0)]).then(scale={"old1": 2}),
    given(paused=True, replicas=2).when(new=(0, 0), old=[(0, 0)]).then(scale={"new": 2}),
    given(paused=True).then(new_replicas=None, scale={}),
    ten(maxSurge=3, maxUnavailable=0).when(old=[(10, 10)]).then(new_replicas=3),
    ten(maxSurge="11%", maxUnavailable=0).when(old=[(10, 10)]).then(new_replicas=2),
    ten(maxSurge=0, maxUnavailable=1).when(old=[(10, 10)]).then(new_replicas=0),
    ten(maxSurge=1, maxUnavailable=0).when(new=(1, 0), old=[(10, 10)]).then(scale={}),
    ten(maxSurge=1, maxUnavailable=0).when(new=(1, 1), old=[(10, 10)]).then(scale={"old0": 9}),
    ten(maxSurge=0, maxUnavailable="29%").when(new=(0, 0), old=[(10, 10)]).then(scale={"old0": 8}),
    ten(maxSurge=0, maxUnavailable="1%").when(new=(0, 0), old=[(10, 10)]).then(scale={"old0": 9}),
    ten(maxSurge=0, maxUnavailable=3)
    .when(new=(0, 0), old=[(2, 2), (8, 8)])
    .then(scale={"old0": 0, "old1": 7}),
    ten(maxSurge=0, maxUnavailable=3)
    .when(new=(0, 0), old=[(5, 3), (5, 3)])
    .then(scale={"old0": 3, "old1": 4}),
    ten(maxSurge=0, maxUnavailable=2)
    .when(new=(10, 8))
    .then(Available="True MinimumReplicasAvailable", unavailableReplicas=2, readyReplicas=8),
    ten(maxSurge=0, maxUnavailable=2)
    .when(new=(10, 7))
    .then(Available="False MinimumReplicasUnavailable"),
    ten(maxSurge=0, maxUnavailable=1)
    .when(new=(2, 0), old=[(3, 3)], sized=(5, 5))
    .then(scale={"new": 4, "old0": 6}, rolls=False),
    ten(maxSurge=1, maxUnavailable=1)
    .when(new=(5, 0), old=[(5, 5)], sized=(9, 10))
    .then(scale={"new": 6, "old0": 5}),
    ten(maxSurge=1, maxUnavailable=1)
    .when(new=(6, 0), old=[(6, 6)], sized=(11, 12))
    .then(scale={"new": 6, "old0": 5}),
    given(replicas=0, strategy=rolling(maxSurge=2, maxUnavailable=0))
    .when(new=(2, 0), old=[(3, 3)], sized=(3, 5))
    .then(scale={"new": 0, "old0": 0}),
    RECREATE.when(old=[(10, 10)]).then(new_replicas=None, scale={"old0": 0}),
    RECREATE.when(old=[(0, 0)]).then(new_replicas=10),
    RECREATE.when(new=(10, 9)).then(Available="False MinimumReplicasUnavailable"),
    RECREATE.when(new=(2, 0), old=[(3, 3)], sized=(5, 5)).then(scale={}),
    given().when(**WITH_HISTORY).then(delete="", unavailableReplicas=None),
    given(revisionHistoryLimit=0).when(**WITH_HISTORY).then(delete="old0 old1"),
    given(revisionHistoryLimit=1).when(**WITH_HISTORY).then(delete="old0"),
    given(revisionHistoryLimit=3).when(**WITH_HISTORY).then(delete=""),
    given(revisionHistoryLimit=0).when(**WITH_HISTORY).when(status={}).then(delete=""),
    given(revisionHistoryLimit=1, paused=True).when(**WITH_HISTORY).then(delete="old0"),
    given(replicas=2, progressDeadlineSeconds=60)
    .when(**LATE.situation)
    .then(Progressing="True ReplicaSetUpdated", again=0),
    LATE.then(Progressing="False ProgressDeadlineExceeded", again=None),
    LATE.when(status=stalled(replicas=3)).then(**MOVES),
    LATE.when(status=stalled(replicas=1, updatedReplicas=1)).then(**MOVES),
    LATE.when(new=(2, 1), status=stalled(readyReplicas=1)).then(**MOVES),
    LATE.when(new=(2, 1), status=stalled(availableReplicas=1)).then(**MOVES),
    LATE.when(new=(2, 2)).then(Progressing="True NewReplicaSetAvailable", again=None),
    given().when(status={"collisionCount": 0}).then(collisionCount=0, updatedReplicas=None),
]


def run_stateful(spec, pods="", status=None, budgeted=True):
    owner, members = workload("StatefulSet", spec, status), lettered(pods)
    data = history.template_patch(owner)
    found = stateful_pods.Templates(
        *({"metadata": {"name": n}, "data": data} for n in ("old", "new"))
    )
    plan = stateful_pods.plan_pods(owner, found, members, NOW, budgeted)
    first = stateful_pods.new_pod(owner, found, 0)
    owners = (stateful_claims.owner_references(owner, each, {}) for each in members)
    return {
        **stateful_pods.plan_status(owner, found, members, NOW),
        **first["spec"],
        **{key: names(getattr(plan, key)) for key in ("create", "delete", "finished", "keep")},
        "revisions": " ".join(map(stateful_pods.revision, plan.create)),
        "claims": {meta.name(c): meta.labels(c) for c in stateful_claims.claims(owner, first)},
        "claim_owners": " ".join(each[0]["name"] if each else "-" for each in owners),
        "expired": expired_of_twelve(owner),
    }


def retaining(start=0, **policy):
    row = given(replicas=2, ordinals={"start": start}, persistentVolumeClaimRetentionPolicy=policy)
    return row.when(pods="NNNN")


def three(start=0, **settings):
    more = {"podManagementPolicy": "Parallel", "ordinals": {"start": start}}
    return given(replicas=3, updateStrategy=rolling(**settings), **more)


DATA = {"metadata": {"name": "data", "labels": {"disk": "fast"}}, "spec": {}}
HISTORY = [
    given().then(expired=1),
    given(revisionHistoryLimit=0).then(expired=11),
    given(revisionHistoryLimit=4).then(expired=7),
    given(revisionHistoryLimit=12).then(expired=0),
]
STATEFUL_SET = [
    *HISTORY,
    given(revisionHistoryLimit=-1).then(expired=0),
    given().then(create="0", claims={}, volumes=None, subdomain="", hostname="web-0"),
    given().then(replicas=0, availableReplicas=0, collisionCount=0, observedGeneration=1),
    given()
    .when(pods="N", status={"collisionCount": 2})
    .then(create="", currentRevision="new", collisionCount=2),
    given(replicas=0).when(pods="NN").then(create="", delete="1"),
    given(replicas=0).when(pods="NT").then(delete=""),
    given(replicas=0).when(pods="nn").then(delete=""),
    given(replicas=0).when(pods="Nn").then(delete="1"),
    given(replicas=3).when(pods="N").then(create="1", keep="0"),
    given(replicas=3).when(pods="NF").then(create="", finished="1", readyReplicas=1),
    given(replicas=3).when(pods="ONT").then(currentReplicas=1, updatedReplicas=1, replicas=3),
    given(replicas=3, podManagementPolicy="Parallel").when(pods="n").then(create="1 2", keep="0"),
    given(replicas=0, podManagementPolicy="Parallel").when(pods="nnT").then(delete="1 0"),
    given(replicas=2, minReadySeconds=101).when(pods="N").then(create="", availableReplicas=0),
    given(replicas=2, minReadySeconds=99).when(pods="N").then(create="1", availableReplicas=1),
    given(serviceName="").then(subdomain=""),
    given(serviceName="peers").then(subdomain="peers"),
    given(ordinals={}).then(create="0"),
    given(ordinals={"start": 2}).when(pods="N").then(create="2", delete=""),
    given(ordinals={"start": 2}).when(pods="N-N").then(create="", delete="0"),
    given(volumeClaimTemplates=[DATA]).then(
        claims={"data-web-0": {"app": "web", "disk": "fast"}},
        volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": "data-web-0"}}],
    ),
    given().when(pods="NN").then(claim_owners="- -"),
    retaining().then(claim_owners="- - - -"),
    retaining(whenScaled="Retain", whenDeleted="Retain").then(claim_owners="- - - -"),
    retaining(whenDeleted="Delete").then(claim_owners="web web web web"),
    retaining(whenScaled="Delete").then(claim_owners="- - web-2 web-3"),
    retaining(1, whenScaled="Delete").then(claim_owners="web-0 - - web-3"),
    retaining(2, whenScaled="Delete", whenDeleted="Delete").then(
        claim_owners="web-0 web-1 web web"
    ),
    given(replicas=2).when(pods="OO").then(delete="1"),
    given(replicas=2, updateStrategy={}).when(pods="ON").then(delete="0"),
    given(updateStrategy={"type": "RollingUpdate"})
    .when(status={"currentReplicas": 1})
    .then(revisions="old"),
    given(updateStrategy={"type": "RollingUpdate"}).then(revisions="new"),
    given(updateStrategy={"type": "OnDelete"}).when(pods="O").then(delete=""),
    given(updateStrategy={"type": "OnDelete"})
    .when(status={"currentReplicas": 1})
    .then(revisions="new"),
    three().when(pods="OOO").then(delete="2"),
    three().when(status={"currentReplicas": 1}).then(revisions="new new new"),
    three(partition=2).then(revisions="old old new"),
    three(5, partition=1).then(create="5 6 7", revisions="old new new"),
    *(
        row.when(budgeted=budgeted)
        for budgeted in (True, False)
        for row in (
            three(partition=0).when(pods="ONN").then(delete="0"),
            three(partition=1).when(pods="ONN").then(delete=""),
            three(1, partition=1).when(pods="-OON").then(delete="2"),
            three().when(pods="OOn").then(delete=""),
            three().when(pods="OO").then(delete=""),
        )
    ),
    three(maxUnavailable=2).when(pods="OOO").then(delete="2 1"),
    three(maxUnavailable=2).when(pods="OOO", budgeted=False).then(delete="2"),
    three(maxUnavailable=2).when(pods="OOn").then(delete="1"),
    three(maxUnavailable="99%").when(pods="OOO").then(delete="2 1"),
    three(maxUnavailable="1%").when(pods="OOO").then(delete="2"),
]


def run_daemons(spec, pods="OOO", second="", taint=None, status=None):
    """There are three nodes, of which the first may be tainted."""
    owner = workload("DaemonSet", spec, status)
    nodes = [node("0", taints=[taint] if taint else []), node("1"), node("2")]
    placed = daemon_pods.by_node(lettered(pods) + lettered(second, "web-{}b".format, created=9))
    plan = daemon_pods.plan_pods(owner, nodes, placed, "new")
    if not (plan.create or plan.delete):
        plan = daemon_pods.plan_update(owner, nodes, placed, "new", NOW)
    did = {"create": " ".join(plan.create), "delete": names(plan.delete)}
    status = daemon_pods.plan_status(owner, nodes, placed, "new", NOW)
    return status | did | {"expired": expired_of_twelve(owner), "ended": names(plan.ended)}


def daemons(**spec):
    return given(template={"spec": spec}).when(pods="")


SURGE = given(updateStrategy=rolling(maxSurge=1, maxUnavailable=0))
NO_NETWORK = {"key": "node.kubernetes.io/network-unavailable", "effect": "NoSchedule"}
DAEMON_SET = [
    *HISTORY,
    given().then(create="", delete="0", numberAvailable=3, updatedNumberScheduled=None),
    given().when(pods="Nn").then(create="2", numberReady=1, numberUnavailable=2),
    given().when(pods="NFT").then(create="", delete="1", ended="1"),
    given().when(pods="NNN", second="N").then(delete="0b", updatedNumberScheduled=3),
    given()
    .when(status={"collisionCount": 2, "conditions": ["x"]})
    .then(collisionCount=2, conditions=["x"], observedGeneration=1),
    given(updateStrategy={}).when(pods="nOO").then(delete=""),
    given(updateStrategy={"type": "OnDelete"}).then(delete=""),
    given(updateStrategy=rolling()).when(pods="Ooo").then(delete="1 2"),
    given(updateStrategy=rolling(maxSurge=0, maxUnavailable=2)).then(delete="0 1"),
    given(updateStrategy=rolling(maxUnavailable="34%")).then(delete="0 1"),
    given(updateStrategy=rolling(maxSurge="34%", maxUnavailable=0)).then(create="0 1", delete=""),
    given(updateStrategy=rolling(maxSurge=2, maxUnavailable=0)).when(second="n").then(create="1"),
    SURGE.when(second="n").then(create="", delete=""),
    SURGE.when(second="N").then(create="1", delete="0"),
    SURGE.when(pods="NOo").then(create="2 1", delete=""),
    SURGE.when(pods="ONN", taint=NO_NETWORK).then(delete="0", numberMisscheduled=1),
    SURGE.when(pods="ONn", taint=NO_NETWORK).then(delete=""),
    SURGE.when(pods="oNn", taint=NO_NETWORK).then(delete="0"),
    given(minReadySeconds=101).then(delete="0 1 2", numberReady=3, numberAvailable=None),
    daemons(nodeName="1").then(create="1", desiredNumberScheduled=1),
    daemons(nodeSelector={"disk": "fast"}).when(pods="NN").then(create="", delete="0 1"),
    daemons().when(taint=NO_NETWORK).then(create="1 2"),
    daemons(hostNetwork=True).when(taint=NO_NETWORK).then(create="0 1 2"),
    daemons(tolerations=[{"operator": "Exists"}]).when(taint=NO_NETWORK).then(create="0 1 2"),
]


def allow(spec):
    """Three of four pods are ready, and their workload wants five."""
    budget = {"metadata": metadata("web"), "spec": spec}
    scale = 5 if disruption.counts_scale(budget) else None
    status = disruption.plan_status(budget, lettered("NNNn"), scale, NOW)
    return status | {"selects": disruption._selects(budget, pod())}


BUDGET = [
    given().then(selects=False),
    given(selector={}).then(selects=True),
    given(selector=SELECTOR).then(selects=True),
    given(selector={"matchLabels": {"app": "db"}}).then(selects=False),
    given().then(expectedPods=0, desiredHealthy=0, disruptionsAllowed=0, currentHealthy=3),
    given(minAvailable=0).then(expectedPods=4, desiredHealthy=0, disruptionsAllowed=3),
    given(minAvailable=2).then(expectedPods=4, desiredHealthy=2, disruptionsAllowed=1),
    given(minAvailable="21%").then(expectedPods=5, desiredHealthy=2, disruptionsAllowed=1),
    given(maxUnavailable=0).then(expectedPods=5, desiredHealthy=5, disruptionsAllowed=0),
    given(maxUnavailable="41%").then(desiredHealthy=2, disruptionsAllowed=1),
    given(maxUnavailable=9).then(desiredHealthy=0, disruptionsAllowed=3),
]

TABLES = {
    "apps.v1.ReplicaSetSpec": (REPLICA_SET, replicate),
    "core.v1.ReplicationControllerSpec": (REPLICATION_CONTROLLER, replicate),
    "apps.v1.DeploymentSpec": (DEPLOYMENT, deploy),
    "apps.v1.StatefulSetSpec": (STATEFUL_SET, run_stateful),
    "apps.v1.DaemonSetSpec": (DAEMON_SET, run_daemons),
    "policy.v1.PodDisruptionBudgetSpec": (BUDGET, allow),
}
NO_TEMPLATE = ["template absent", "template zero"]
NEVER_STORED = {
    "apps.v1.ReplicaSetSpec": [f"ReplicaSetSpec.{each}" for each in NO_TEMPLATE],
    "core.v1.ReplicationControllerSpec": [
        f"ReplicationControllerSpec.{each}" for each in (*NO_TEMPLATE, "selector absent")
    ],
    "apps.v1.DeploymentSpec": [
        "DeploymentSpec.progressDeadlineSeconds zero",
        "DeploymentSpec.strategy zero",
        "DeploymentStrategy.rollingUpdate zero",
        "DeploymentStrategy.type absent",
        "RollingUpdateDeployment.maxSurge absent",
        "RollingUpdateDeployment.maxUnavailable absent",
    ],
    "apps.v1.StatefulSetSpec": ["RollingUpdateStatefulSetStrategy.maxUnavailable zero"],
}
"""What the API server refuses or fills in."""


@pytest.mark.parametrize("spec", TABLES)
def test_each_field_has_its_effect(spec):
    check(*TABLES[spec])


@pytest.mark.parametrize("spec", TABLES)
def test_each_field_that_is_read_has_its_rows(spec):
    opaque = ["PodTemplateSpec", "LabelSelector", "PersistentVolumeClaim"]
    read = fields_read(spec, sources=["controlplane/controllers/apps"], opaque=opaque)
    usual = {} if "Budget" in spec else REQUIRED
    specs = [usual | row.spec for row in TABLES[spec][0]]
    assert not missing_rows(read, specs, NEVER_STORED.get(spec, ()))


def test_an_upgrade_removes_no_misscheduled_daemon_of_a_release_without_generations():
    earlier = daemon_pods.by_node([pod(labels={HASH: "old"})])
    nodes = [node(taints=[NO_NETWORK])]
    assert not daemon_pods.plan_update(workload("DaemonSet", {}), nodes, earlier, "new", NOW).delete
