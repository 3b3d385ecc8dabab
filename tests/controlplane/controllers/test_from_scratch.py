"""After each single change, newly started controllers find nothing that the running ones left.

Upstream too overlooks some changes until the next one, so these are not among them: a pod that
leaves a budget, a pod that ends while it is unready, the zone of an endpoint's node, and the
revisions of a StatefulSet.
"""

import pytest

from podling.tools.simulate.api_server import TOKEN_KEY
from tests.controlplane.bench import Bench
from tests.controlplane.walks import (
    add,
    become,
    during,
    edit,
    relabel,
    remove,
    report,
    respec,
    walk,
)
from tests.twin import objects as a
from tests.twin.objects import meta, thing

BOUND = {"nodeName": "node-a"}
NEW_IMAGE = {"spec": a.pod_spec("ready:2")}
DISOWNED = {"ownerReferences": None}
PODS = [
    become("*", "ready", "unready"),
    become("*", "exit:1"),
    relabel("Pod/*", app="other"),
    edit("Pod/*", metadata=DISOWNED),
    remove("Pod/*"),
    add(a.pod("web-7")),
]
WORLDS = {}
"""By the names of controllers: the first objects, and the changes."""

BY_HAND = thing(
    "Endpoints", "manual", subsets=[{"addresses": [{"ip": "10.1.0.1"}], "ports": [{"port": 80}]}]
)
WORLDS["endpoint endpointslice"] = (
    [a.node("a"), a.service(), a.service("db", selector={"app": "db"})]
    + [a.pod(name, **BOUND) for name in "pqr"],
    [
        relabel("Pod/p", app="db"),
        relabel("Pod/p", app=None),
        become("p", "unready", "ready"),
        report("Pod/p", podIP="10.9.9.9", podIPs=[{"ip": "10.9.9.9"}]),
        report("Pod/p", podIP=None, podIPs=None),
        remove("Pod/q", grace=30),
        remove("Pod/r"),
        respec("Service/db", selector=a.WEB),
        respec("Service/web", ports=[{"port": 81}]),
        relabel("Service/web", tier="front"),
        add(a.service("more")),
        remove("Endpoints/web"),
        remove("EndpointSlice/web-*"),
        edit("EndpointSlice/web-*", endpoints=[]),
        edit("EndpointSlice/web-*", ports=[{"port": 1}]),
        relabel("EndpointSlice/web-*", stray="yes"),
    ],
)
WORLDS["endpointslicemirroring"] = (
    [a.service("manual", selector=None), BY_HAND],
    [
        respec("Service/manual", selector=a.WEB),
        remove("Service/manual", a.service("manual", selector=None)),
        remove("Endpoints/manual", BY_HAND),
        edit(
            "Endpoints/manual",
            subsets=[{"addresses": [{"ip": "10.1.0.2"}], "ports": [{"port": 80}]}],
        ),
        remove("EndpointSlice/manual-*"),
        edit("EndpointSlice/manual-*", endpoints=[]),
    ],
)
WORLDS["service"] = (
    [a.service(name, type="LoadBalancer") for name in ("one", "two")],
    [
        remove("Service/one", a.service("one", type="LoadBalancer")),
        respec("Service/two", type="NodePort"),
        report("Service/one", loadBalancer=None),
    ],
)
WORLDS["replicationcontroller"] = (
    [a.replication_controller(1)],
    [*PODS, respec("ReplicationController/web", replicas=2)],
)
WORLDS["deployment replicaset"] = (
    [a.deployment(1)],
    [
        *PODS,
        respec("Deployment/web", replicas=2),
        respec("Deployment/web", template=NEW_IMAGE),
        respec("Deployment/web", paused=True),
        respec("ReplicaSet/*", replicas=0),
        edit("ReplicaSet/*", metadata=DISOWNED),
    ],
)
WORLDS["statefulset"] = (
    [a.stateful_set(1)],
    [
        *PODS,
        respec("StatefulSet/web", ordinals={"start": 1}),
        respec("StatefulSet/web", template=NEW_IMAGE),
    ],
)
WORLDS["daemonset podgc scheduler"] = (
    [a.node("a"), a.daemon_set(pods={"nodeSelector": {a.ZONE: "zone-a"}})],
    [
        *PODS,
        relabel("Node/node-a", **{a.ZONE: "zone-b"}),
        respec("Node/node-a", taints=[a.taint("NoExecute")]),
        add(a.node("b")),
        respec("DaemonSet/web", template=NEW_IMAGE),
        remove("ControllerRevision/*"),
    ],
)
WORLDS["job"] = (
    [a.job(completions=9, backoffLimit=99)],
    [
        become("*", "ready", "exit:0"),
        become("*", "exit:1"),
        edit("Pod/*", metadata=DISOWNED),
        remove("Pod/*"),
        respec("Job/web", parallelism=2),
        respec("Job/web", suspend=True),
    ],
)
WORLDS["cronjob"] = (
    [a.cron_job(suspend=False)],
    [
        report("CronJob/web", lastScheduleTime="2029-06-01T00:00:00Z"),
        respec("CronJob/web", suspend=True),
        remove("Job/*"),
    ],
)
WORLDS["disruption resourcequota"] = (
    [a.budget(minAvailable=1), a.pod("p"), a.quota({"pods": "9", "services.nodeports": "9"})],
    [
        become("p", "unready", "ready"),
        add(a.pod("q")),
        add(a.service(type="NodePort")),
        respec("PodDisruptionBudget/web", minAvailable=0),
        respec("ResourceQuota/limits", hard={"secrets": "1"}),
    ],
)
WORLDS["nodelifecycle taint-eviction podgc"] = (
    [*a.nodes("ab"), a.pod("p", **BOUND)],
    [
        respec("Node/node-a", unschedulable=True),
        during(respec("Node/node-a", taints=[a.taint("NoExecute")]), add(a.pod("q", **BOUND))),
        report("Node/node-a", conditions=[{"type": "Ready", "status": "False"}]),
        report("Node/node-b", conditions=[{"type": "Ready", "status": "False"}]),
        relabel("Node/node-b", **{"kubernetes.io/os": "linux"}),
    ],
)
SCRATCH = [{"name": "tmp", "ephemeral": {"volumeClaimTemplate": {"spec": a.claim()["spec"]}}}]
WORLDS["persistentvolume-binder pv-protection pvc-protection ephemeral-volume"] = (
    [a.claim(), a.claim("named", volumeName="$NS-named"), a.pod("p", volumes=SCRATCH)],
    [
        add(a.volume("free")),
        add(a.volume("named", storageClassName="$NS")),
        add(a.volume("reserved", claimRef={"namespace": "$NS", "name": "data"})),
        add(a.storage_class("example.com/disk")),
        add(a.pod("q", volumes=a.uses(), **BOUND)),
        remove("PersistentVolumeClaim/data", a.claim()),
        remove("PersistentVolumeClaim/p-tmp"),
        edit("PersistentVolumeClaim/named", metadata={"finalizers": None}),
    ],
)
MANAGED = "volumes.kubernetes.io/controller-managed-attach-detach"
WORLDS["persistentvolume-binder attachdetach"] = (
    [*a.nodes("ab"), a.volume("v", csi=a.csi()), a.claim(), a.pod(volumes=a.uses(), **BOUND)],
    [
        remove("Pod/p", a.pod(volumes=a.uses(), **BOUND)),
        add(a.pod("q", volumes=a.uses(), nodeName="node-b")),
        add(thing("CSIDriver", "$NS.example.com", spec={"attachRequired": False})),
        remove("VolumeAttachment/*"),
        during(
            report("VolumeAttachment/*", attached=True), report("Node/node-a", volumesAttached=None)
        ),
        edit("Node/node-a", metadata={"annotations": {MANAGED: None}}),
        respec("PersistentVolume/*", accessModes=["ReadWriteMany"]),
    ],
)
TOKEN = meta(
    thing("Secret", "token", type="kubernetes.io/service-account-token"),
    annotations={"kubernetes.io/service-account.name": "default"},
)
WORLDS["serviceaccount serviceaccount-token bootstrapsigner"] = (
    [],
    [
        add(thing("Namespace", "more")),
        during(add(TOKEN), remove("ServiceAccount/default")),
        remove("ConfigMap/kube-root-ca.crt"),
        edit("ConfigMap/kube-root-ca.crt", data={"ca.crt": "other"}),
        remove("ConfigMap/cluster-info"),
        edit("ConfigMap/cluster-info", data={"kubeconfig": "other"}),
    ],
)
READER = thing("ClusterRole", rules=[{"apiGroups": ["x"], "resources": ["y"], "verbs": ["get"]}])
WORLDS["clusterrole-aggregation"] = (
    [READER, thing("ClusterRole", "all", aggregationRule={"clusterRoleSelectors": [a.SELECTOR]})],
    [relabel("ClusterRole/web", app="web")],
)
USER = a.pod(resourceClaims=[{"name": "gpu", "resourceClaimTemplateName": "web"}])
WORLDS["resource-claim-controller"] = (
    [USER],
    [
        during(add(thing("ResourceClaimTemplate", spec={"spec": {}})), remove("Pod/p", USER)),
        become("p", "exit:0"),
    ],
)
NOBODY = {"apiVersion": "v1", "kind": "ConfigMap", "name": "nobody", "uid": "0"}
WORLDS["garbagecollector replicaset"] = (
    [a.replica_set(1)],
    [
        remove("ReplicaSet/web", a.replica_set(1)),
        remove("ReplicaSet/web", a.replica_set(1), policy="Foreground"),
        remove("ReplicaSet/web", a.replica_set(1), policy="Orphan"),
        edit("Pod/*", metadata={"ownerReferences": [NOBODY | {"controller": True}]}),
    ],
)
SETTINGS = {
    "load_balancer_pool": "10.3.0.1/32",
    "root_ca": "certificate",
    "service_account_key": TOKEN_KEY,
    "api_server": "https://api.invalid",
    "node_monitor_grace_period": 1e6,
    "pod_failure_backoff": 0,
}


@pytest.mark.parametrize("controllers", WORLDS)
def test_new_controllers_find_nothing_to_write(controllers):
    objects, changes = WORLDS[controllers]
    with Bench(controllers, **SETTINGS).running() as bench:
        with bench.refusing("[PD]*", 503):
            bench.create(*objects)
        bench.wait(9)
        assert bench.from_scratch()[0] == [], "a write that failed was not repeated"
        for name in bench.names("Pod"):
            bench.become("ready", name)
        steps = []
        for step in walk(bench, changes):
            steps.append(step)
            if step.endswith("Node/node-b was removed"):
                bench.wait(60)  # A DaemonSet leaves that time to the collector of pods.
            writes, _ = bench.from_scratch()
            # The running controllers may be repeating a write that the server refuses.
            assert set(writes) <= set(bench.writes), "\n".join(steps)
