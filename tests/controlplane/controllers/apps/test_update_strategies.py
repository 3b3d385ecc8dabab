"""How workloads move between templates and sizes, in a simulated cluster."""

import asyncio

import pytest

from podling.kube.kinds import DAEMON_SET, DEPLOYMENT, POD, REPLICA_SET, STATEFUL_SET, Kind
from podling.kube.objects import meta, timestamps
from podling.tools.simulate.cluster.machines import MISSING_IMAGE
from podling.tools.simulate.cluster.scenarios import specs
from podling.tools.simulate.cluster.scenarios.apps import rolled_out
from podling.tools.simulate.cluster.user import User
from tests.controlplane.controllers.simulated import simulated


def images(user: User) -> list[str]:
    return [pod["spec"]["containers"][0]["image"] for pod in user.ready("")]


@pytest.mark.ci
@pytest.mark.parametrize("kind", [DAEMON_SET, STATEFUL_SET], ids=lambda kind: kind.kind)
@simulated()
async def test_on_delete_a_pod_is_updated_only_when_it_is_deleted(user: User, kind: Kind) -> None:
    await user.create(kind, "app", specs.workload("app", updateStrategy={"type": "OnDelete"}))
    await user.until("it runs", lambda: images(user))
    await user.until_status(kind, "app", observedGeneration=1)
    await user.change(kind, "app", template=specs.template("app", "app:2"))
    await asyncio.sleep(60)
    assert images(user) == ["app:1"]
    await user.delete(POD, meta.name(user.ready("app")[0]))
    await user.until("it is updated", lambda: images(user) == ["app:2"])
    if kind == STATEFUL_SET:
        revision = user.state.get(kind, "app")["status"]["updateRevision"]
        await user.until_status(kind, "app", currentRevision=revision, currentReplicas=1)


@pytest.mark.release
@simulated()
async def test_no_pod_terminating_is_said_as_zero(user: User) -> None:
    """`kubectl wait --for=jsonpath` cannot wait for a field to go."""
    await user.create(DEPLOYMENT, "web", specs.workload("web"))
    await rolled_out(user, "web", 1)
    for kind in (DEPLOYMENT, REPLICA_SET):
        assert user.state.of(kind)[0]["status"]["terminatingReplicas"] == 0


@pytest.mark.release
@simulated()
async def test_members_begin_at_their_ordinal_and_wait_for_min_ready_seconds(user: User) -> None:
    spec = specs.workload("db", replicas=2, ordinals={"start": 5}, minReadySeconds=30)
    await user.create(STATEFUL_SET, "db", spec)
    await user.until_status(STATEFUL_SET, "db", availableReplicas=2)
    first, second = (
        timestamps.parse_time(user.state.get(POD, name)["metadata"]["creationTimestamp"])
        for name in ("db-5", "db-6")
    )
    assert 30 <= second - first <= 31


@pytest.mark.release
@simulated()
async def test_a_stuck_rollout_is_scaled_in_proportion_and_rolled_over(user: User) -> None:
    """The example of the Kubernetes document "Deployments"."""

    def sizes() -> list[int]:
        return [one["spec"]["replicas"] for one in user.state.of(REPLICA_SET)]

    strategy = {"rollingUpdate": {"maxSurge": 3, "maxUnavailable": 2}}
    await user.create(DEPLOYMENT, "web", specs.workload("web", replicas=10, strategy=strategy))
    await rolled_out(user, "web", 10)
    with user.always("eight pods are ready", lambda: len(user.ready("web")) >= 8):
        await user.change(DEPLOYMENT, "web", template=specs.template("web", MISSING_IMAGE))
        await user.until("it is stuck", lambda: sizes() == [8, 5])
        await user.change(DEPLOYMENT, "web", replicas=15)
        await user.until("both have grown", lambda: sizes() == [11, 7])
        await user.change(DEPLOYMENT, "web", template=specs.template("web", "app:3"))
        await rolled_out(user, "web", 15)
    assert sizes() == [0, 0, 15]
