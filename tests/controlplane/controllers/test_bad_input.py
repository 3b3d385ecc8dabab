"""What can never work gets upstream's condition and Event, no hot loop, and harms nothing else."""

import asyncio
from collections import Counter
from typing import Any

import pytest

from podling.kube import kinds
from podling.kube.kinds import CRON_JOB, DAEMON_SET, DEPLOYMENT, JOB, POD, REPLICA_SET, STATEFUL_SET
from podling.kube.kinds import HORIZONTAL_POD_AUTOSCALER as AUTOSCALER
from podling.kube.kinds import PERSISTENT_VOLUME_CLAIM as CLAIM
from podling.kube.kinds import POD_DISRUPTION_BUDGET as BUDGET
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.tools.simulate.cluster.machines import MISSING_IMAGE
from podling.tools.simulate.cluster.scenarios import specs
from podling.tools.simulate.cluster.scenarios.apps import rolled_out
from podling.tools.simulate.cluster.user import User
from tests.controlplane.controllers.simulated import events, simulated

pytestmark = pytest.mark.release

MINUTES = 60.0


def workload(app: str, **pod: Any) -> Object:
    return specs.workload(app, template=specs.template(app, **pod))


def job(**pod: Any) -> Object:
    return {"template": {"spec": specs.pod(restartPolicy="Never", **pod)}, "backoffLimit": 2}


REFUSED: Object = {"serviceAccountName": "absent"}
REJECTED: Object = {"nodeName": "node-1", "cpu": "100"}
LATE = "ProgressDeadlineExceeded"
BAD = [
    # kind, name, spec, the reason of a condition, the reason of the one Event
    (DEPLOYMENT, "no-image", workload("a", image=MISSING_IMAGE), LATE, "BackOff"),
    (DEPLOYMENT, "too-large", workload("b", cpu="100"), LATE, "FailedScheduling"),
    (DEPLOYMENT, "refused-web", workload("c", **REFUSED), "FailedCreate", "FailedCreate"),
    (STATEFUL_SET, "refused-db", workload("d", **REFUSED), "", "FailedCreate"),
    (DAEMON_SET, "refused-agent", workload("e", **REFUSED), "", "FailedCreate"),
    (JOB, "refused-work", job(**REFUSED), "", "FailedCreate"),
    (DEPLOYMENT, "rejected-web", workload("f", **REJECTED), "MinimumReplicasUnavailable", ""),
    (STATEFUL_SET, "rejected-db", workload("g", **REJECTED), "", "SuccessfulDelete"),
    (DAEMON_SET, "rejected-agent", workload("h", **REJECTED), "", ""),
    (JOB, "rejected-work", job(**REJECTED), "BackoffLimitExceeded", "BackoffLimitExceeded"),
    (CRON_JOB, "february-30", specs.cron_job("0 0 30 2 *"), "", "InvalidSchedule"),
    (CLAIM, "unknown-class", specs.claim(storageClassName="gold"), "", "ProvisioningFailed"),
    (CLAIM, "no-class", specs.claim(storageClassName=""), "", "FailedBinding"),
    (BUDGET, "never-met", specs.selecting("web", minAvailable=99), "InsufficientPods", ""),
    (BUDGET, "no-pods", specs.selecting("z", minAvailable=1), "InsufficientPods", "NoPods"),
    (AUTOSCALER, "no-target", specs.autoscaler("absent"), "FailedGetScale", "FailedGetScale"),
    (AUTOSCALER, "scaler-1", specs.autoscaler("web"), "AmbiguousSelector", "AmbiguousSelector"),
    (AUTOSCALER, "scaler-2", specs.autoscaler("web"), "AmbiguousSelector", "AmbiguousSelector"),
    # These select the pods of `web`, and each other's.
    (DEPLOYMENT, "rival-1", workload("web"), "NewReplicaSetAvailable", "SuccessfulCreate"),
    (REPLICA_SET, "rival-2", workload("web", image="other"), "", ""),
    (STATEFUL_SET, "rival-3", workload("web"), "", "SuccessfulCreate"),
    (DAEMON_SET, "rival-4", workload("web"), "", "SuccessfulCreate"),
]


def reasons(obj: Object) -> list[str]:
    return [one.get("reason") for one in obj["status"].get("conditions") or ()]


@simulated()
async def test_bad_input_is_reported_and_comes_to_rest(user: User) -> None:
    await user.create(DEPLOYMENT, "web", workload("web"))
    await rolled_out(user, "web", 1)
    bystanders = user.ready("web")
    for kind, name, spec, _, _ in BAD:
        await user.create(kind, name, spec)
    with user.always("pods do not pile up", lambda: len(user.state.of(POD)) < 40):
        await asyncio.sleep(15 * MINUTES)
    before = Counter(user.state.writes)
    await asyncio.sleep(5 * MINUTES)
    writes = user.state.writes - before
    assert writes.total() < 4 * len(BAD), writes
    for kind, name, _, condition, event in BAD:
        assert not condition or condition in reasons(user.state.get(kind, name)), name
        assert not event or len(events(user, name, event)) == 1, name
    assert events(user, "refused-web", "FailedCreate")[0]["count"] > 1
    assert user.ready("web") == bystanders
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(user.evict(meta.name(bystanders[0])), 1 * MINUTES)


@simulated()
async def test_what_a_quota_refuses_is_reported_and_created_when_it_is_lifted(user: User) -> None:
    none = dict.fromkeys(("count/replicasets.apps", "persistentvolumeclaims"), "0")
    await user.create(kinds.RESOURCE_QUOTA, "none", {"hard": none})
    await user.until_status(kinds.RESOURCE_QUOTA, "none", used=none)
    claims = [{"metadata": {"name": "data"}, "spec": specs.claim()}]
    await user.create(DEPLOYMENT, "web", workload("web"))
    await user.create(STATEFUL_SET, "db", specs.workload("db", volumeClaimTemplates=claims))
    await asyncio.sleep(1 * MINUTES)
    assert reasons(user.state.get(DEPLOYMENT, "web")) == ["ReplicaSetCreateError"]
    event, _about_the_pod = events(user, "db", "FailedCreate")
    assert event["message"].startswith("create Claim data-db-0 for Pod db-0 in StatefulSet db fail")
    await user.delete(kinds.RESOURCE_QUOTA, "none")
    await user.until("both run", lambda: len(user.ready("")) == 2)
    await user.until_condition(DEPLOYMENT, "web", "Progressing")


@simulated()
async def test_metrics_that_no_api_serves_are_reported(user: User) -> None:
    source = {"metric": {"name": "load"}, "target": {"type": "AverageValue", "averageValue": "1"}}
    described = {"describedObject": {"apiVersion": "v1", "kind": "Service", "name": "a"}}
    for kind, more, message in (
        ("Pods", {}, "unable to get metric load: "),
        ("Object", described, "unable to get metric load on Service default/a: "),
        ("External", {}, "unable to get external metric default/load/nil: "),
    ):
        name, reason = kind.lower(), f"FailedGet{kind}Metric"
        metrics = [{"type": kind, name: source | more}]
        await user.create(DEPLOYMENT, name, workload(name))
        await user.create(AUTOSCALER, name, specs.autoscaler(name, metrics=metrics))
        await asyncio.sleep(1 * MINUTES)
        assert reason in reasons(user.state.get(AUTOSCALER, name))
        [event] = events(user, name, reason)
        assert event["message"].startswith(message)
        assert len(events(user, name, "FailedComputeMetricsReplicas")) == 1
