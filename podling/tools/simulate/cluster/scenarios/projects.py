"""The scenario for the controllers that finish what `podling deploy` has begun."""

from podling.kube.deployments import release_labels
from podling.kube.kinds import CONFIG_MAP, DEPLOYMENT, LEASE, POD
from podling.kube.objects.compose_annotations import MAY_COMPLETE
from podling.tools.simulate.cluster.machines import RUNS_FOR
from podling.tools.simulate.cluster.scenarios import specs
from podling.tools.simulate.cluster.scenarios.apps import rolled_out
from podling.tools.simulate.cluster.user import User


async def projects(user: User) -> None:
    """Abandon the first release of one service, and let another complete its work."""
    await user.create(
        LEASE, release_labels.LEASE, {"holderIdentity": "user", "leaseDurationSeconds": 9999}
    )
    await user.create(CONFIG_MAP, release_labels.record_name(1))
    pending = {"labels": release_labels.PendingRelease(1).labels()}
    await user.create(DEPLOYMENT, "web", specs.workload("web", replicas=2), metadata=pending)
    await rolled_out(user, "web", 2)
    await user.delete(LEASE, release_labels.LEASE)
    await user.until_count(POD, "web", 0)

    template = specs.template("setup")
    template["metadata"]["annotations"] = {MAY_COMPLETE: "true", RUNS_FOR: "3"}
    await user.create(DEPLOYMENT, "setup", specs.workload("setup", template=template))

    def has_completed() -> bool:
        return all(map(release_labels.completed_at, user.state.of(DEPLOYMENT, "setup")))

    await user.until("the service has completed", has_completed)
    await user.until_count(POD, "setup", 0)
