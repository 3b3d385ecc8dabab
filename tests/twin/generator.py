"""Generates scenarios from seeds: one workload, and what users and kubelets do to it.

Each scenario has two nodes of its own, so that many can run at once. Its pods prefer the first, so
that both sides place them alike. A step may well be refused, and then both sides must refuse it.
"""

from random import Random

from tests.twin import objects, steps
from tests.twin.objects import HOLD, rolling, taint
from tests.twin.scripts import Script, call

STEPS = 8
MOST_REPLICAS = 4
IMAGES = ["ready:1", "ready:2", "ready:3", "unready:1", "missing:1", "missing:2"]
BEHAVIORS = ["ready", "ready", "unready", "crashing:1", "exit:0", "exit:1", "exit:42"]
POLICIES = ["Background", "Foreground", "Orphan"]
BARE = {"type": "RollingUpdate"}
COUNTS = range(MOST_REPLICAS + 1)
MIN_READY = {"minReadySeconds": [0, 3000]}
HISTORY = {"revisionHistoryLimit": [0, 1]}

BUILDERS = {
    "Deployment": objects.deployment,
    "ReplicaSet": objects.replica_set,
    "ReplicationController": objects.replication_controller,
    "StatefulSet": objects.stateful_set,
    "DaemonSet": objects.daemon_set,
    "Job": objects.job,
    "CronJob": objects.cron_job,
}
KINDS = [*BUILDERS, *["Deployment", "StatefulSet"] * 3, *["DaemonSet", "Job"] * 2]
SCALABLE = ("Deployment", "ReplicaSet", "ReplicationController", "StatefulSet")
MADE = {
    "Deployment": "ReplicaSet",
    "StatefulSet": "ControllerRevision",
    "DaemonSet": "ControllerRevision",
    "CronJob": "Job",
}

CHANGEABLE = {
    "Deployment": {
        "strategy": [
            BARE,
            {"type": "Recreate", "rollingUpdate": None},
            rolling(maxSurge=0, maxUnavailable=1),
            rolling(maxSurge=2, maxUnavailable=0),
            rolling(maxSurge="50%", maxUnavailable="50%"),
        ],
        "paused": [True, False, False],
        "minReadySeconds": [0, 599],
        "progressDeadlineSeconds": [3600, 2**31 - 1],
        **HISTORY,
    },
    "ReplicaSet": MIN_READY,
    "ReplicationController": MIN_READY,
    "StatefulSet": {
        "updateStrategy": [
            BARE,
            BARE,
            {"type": "OnDelete", "rollingUpdate": None},
            *(rolling(partition=ordinal) for ordinal in (0, 1, 2)),
        ],
        "ordinals": [{"start": 0}, {"start": 1}],
        "persistentVolumeClaimRetentionPolicy": [
            {"whenScaled": scaled, "whenDeleted": deleted}
            for scaled in ("Retain", "Delete")
            for deleted in ("Retain", "Delete")
        ],
        **MIN_READY,
        **HISTORY,
    },
    "DaemonSet": {
        "updateStrategy": [
            BARE,
            {"type": "OnDelete"},
            rolling(maxSurge=0, maxUnavailable="100%"),
            rolling(maxSurge=1, maxUnavailable=0),
            rolling(maxSurge=2, maxUnavailable=0),
        ],
        **MIN_READY,
        **HISTORY,
    },
    "Job": {
        "parallelism": [0, 1, 2, 3],
        "suspend": [True, False, False],
        "backoffLimit": [0, 1, 3],
        "ttlSecondsAfterFinished": [0, 3000],
        "podReplacementPolicy": ["Failed", "TerminatingOrFailed"],
    },
    "CronJob": {
        "concurrencyPolicy": ["Allow", "Forbid", "Replace"],
        "suspend": [True, False],
        "successfulJobsHistoryLimit": [0, 1],
        "failedJobsHistoryLimit": [0, 1],
    },
}
"""The optional fields of each kind that can be changed later, with their values."""

INDEXED = {"completionMode": "Indexed", "completions": 3}
FAILURE_RULES = [objects.on_exit(1, "Ignore"), objects.on_exit(42, "FailJob")]
CLAIMS = {"volumeClaimTemplates": [call(objects.claim)]}
PARALLEL = {"podManagementPolicy": "Parallel"}
FIXED = {
    "StatefulSet": [{}, PARALLEL, CLAIMS, PARALLEL | CLAIMS],
    "Job": [
        {},
        {"completions": 3},
        {"podFailurePolicy": {"rules": FAILURE_RULES}, "podReplacementPolicy": "Failed"},
        INDEXED,
        INDEXED | {"backoffLimitPerIndex": 1},
        INDEXED | {"backoffLimitPerIndex": 0, "maxFailedIndexes": 1},
        INDEXED | {"successPolicy": {"rules": [{"succeededCount": 2}]}},
    ],
}
"""The combinations of optional fields that are set only at creation."""

SERVICE = {"clusterIP": ["None"], "publishNotReadyAddresses": [True]}
BUDGETS = [
    {"minAvailable": 1},
    {"minAvailable": "50%", "unhealthyPodEvictionPolicy": "AlwaysAllow"},
    {"maxUnavailable": 1},
    {"maxUnavailable": "34%"},
]


def scenario(seed):
    script = Script(tuple(_Author(Random(seed)).calls()))
    return steps.Scenario(f"seed {seed}", script, placement=True, generated=True)


class _Author:
    """Chooses the steps of one scenario. It remembers enough to make most of them matter."""

    def __init__(self, rng):
        self._rng = rng
        self._kind = rng.choice(KINDS)
        self._target = f"{self._kind}/web"
        self._fixed = rng.choice(FIXED.get(self._kind, [{}]))
        self._is_lingering = False
        self._is_held = False
        self._minute = 0

    def calls(self):
        rng = self._rng
        yield call(steps.add_nodes, "ab")
        if "volumeClaimTemplates" in self._fixed:
            yield call(steps.reserve_volumes, MOST_REPLICAS + 1)
        if rng.random() < 0.4:
            yield call(steps.create, call(objects.service, **self._some(SERVICE)))
        if rng.random() < 0.3:
            yield call(steps.create, call(objects.budget, **rng.choice(BUDGETS)))
        yield from self._create()
        weights = {
            self._scale: 4,
            self._change_template: 5,
            self._change_field: 4,
            self._change_pods: 5,
            self._remove_pod: 3,
            self._linger: 2,
            self._change_node: 2,
            self._disturb: 4,
            self._replace: 2,
            self._remove_node: 0.3,
        }
        for action in rng.choices(list(weights), list(weights.values()), k=STEPS):
            yield from action()

    def _some(self, fields):
        rng = self._rng
        return {name: rng.choice(values) for name, values in fields.items() if rng.random() < 0.35}

    def _create(self):
        rng = self._rng
        replicas = [rng.choice(COUNTS[1:])] if self._kind in SCALABLE else []
        fields = self._some(CHANGEABLE[self._kind]) | self._fixed
        image = rng.choice(["ready:1", "ready:1", *IMAGES])
        pods = call(objects.on_own_nodes, **({"cpu": "999"} if rng.random() < 0.1 else {}))
        workload = call(BUILDERS[self._kind], *replicas, image, pods, **fields)
        self._is_held = rng.random() < 0.15
        if self._is_held:
            workload = call(objects.meta, workload, finalizers=HOLD)
        yield call(steps.create, workload)
        if self._kind == "CronJob":
            yield call(steps.overdue)

    def _scale(self):
        if self._kind in SCALABLE:
            yield call(steps.scale, self._target, self._rng.choice(COUNTS))
        elif self._kind == "Job":
            yield call(steps.change, self._target, parallelism=self._rng.choice(COUNTS))
        elif self._kind == "CronJob":
            self._minute += 1
            yield call(steps.due_again, self._minute)
        else:
            yield from self._change_node()

    def _change_template(self):
        if self._kind in ("Job", "CronJob"):
            yield from self._change_pods()
        else:
            yield call(steps.set_image, self._target, self._rng.choice(IMAGES))

    def _change_field(self):
        name, values = self._rng.choice(list(CHANGEABLE[self._kind].items()))
        yield call(steps.change, self._target, **{name: self._rng.choice([*values, None])})

    def _change_pods(self):
        yield call(
            steps.become, self._rng.choice(BEHAVIORS), "*", self._rng.choice([1, 1, 2, None])
        )

    def _remove_pod(self):
        ways = [call(steps.delete, "Pod/*"), call(steps.evict, "*")] * 2
        yield self._rng.choice([*ways, call(steps.relabel, "Pod/*", app="other")])

    def _disturb(self):
        """Touch something around the workload, or something that its controller has made."""
        rng = self._rng
        policy = rng.choice(POLICIES)
        unlimited = {"minAvailable": None, "maxUnavailable": None}
        ways = [
            call(steps.create, call(objects.service, "late", **self._some(SERVICE))),
            call(steps.change, "Service/*", publishNotReadyAddresses=rng.random() < 0.5),
            call(steps.delete, "Service/*", policy),
            call(steps.create, call(objects.budget, **rng.choice(BUDGETS))),
            call(steps.change, "PodDisruptionBudget/web", **unlimited | rng.choice(BUDGETS)),
            call(steps.annotate, self._target, {"note": rng.choice("ab")}),
        ]
        if "volumeClaimTemplates" in self._fixed:
            ways += [call(steps.delete, "PersistentVolumeClaim/data-web-0")] * 4
        if self._kind in MADE:
            ways += [call(steps.delete, f"{MADE[self._kind]}/*", policy)] * 3
        yield rng.choice(ways)

    def _linger(self):
        self._is_lingering = not self._is_lingering
        yield call(steps.linger, self._is_lingering)

    def _change_node(self):
        node = f"Node/$NS-{self._rng.choice('aab')}"
        cordoned = {"unschedulable": True}
        tainted = [{"taints": [call(taint, effect)]} for effect in ("NoSchedule", "NoExecute")]
        restored = {"unschedulable": None, "taints": None}
        yield call(steps.change, node, **self._rng.choice([cordoned, *tainted, restored]))

    def _remove_node(self):
        yield call(steps.remove_node, "$NS-a")

    def _replace(self):
        yield call(steps.delete, self._target, self._rng.choice(POLICIES))
        if self._is_held:
            yield from self._change_pods()
            yield call(steps.release, self._target)
        if self._is_lingering and self._rng.random() < 0.7:
            yield from self._linger()
        yield from self._create()
