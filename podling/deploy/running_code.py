"""Finds the projects that are running a packed image, so that `podling image` does
not remove it.
"""

from collections.abc import Collection, Sequence

from podling.cluster.clients.admin_client import AdminClient
from podling.deploy.own_objects import INSTANCE, MANAGED_BY, MANAGER
from podling.kube import kinds
from podling.kube.objects import meta, pod_state
from podling.kube.objects.meta import Object
from podling.kube.objects.project_labels import ONE_OFF
from podling.operate.images import collection

TIMEOUT = 10.0


def projects(client: AdminClient, images: Collection[str]) -> list[str]:
    """Return the projects that run one of these packed images. Raises Unreachable and ApiError."""

    def listed(kind: kinds.Kind, selector: str) -> list[Object]:
        path = f"{kind.path()}?labelSelector={selector}"
        return client.request("GET", path, timeout=TIMEOUT).get("items") or []

    deployments, jobs = (
        listed(kind, f"{MANAGED_BY}%3D{MANAGER}") for kind in (kinds.DEPLOYMENT, kinds.JOB)
    )
    pods = listed(kinds.POD, INSTANCE) + listed(kinds.POD, ONE_OFF)
    return _running(images, deployments, jobs, pods)


def _running(
    images: Collection[str],
    deployments: Sequence[Object],
    jobs: Sequence[Object],
    pods: Sequence[Object],
) -> list[str]:
    deployed = {meta.namespace(each) for each in (*deployments, *jobs)}
    living = [
        pod
        for pod in pods
        if not pod_state.is_finished(pod)
        and (meta.namespace(pod) in deployed or ONE_OFF in meta.labels(pod))
    ]
    digests = _digests(images)
    users = (
        it for it in (*deployments, *living) if digests & _digests(collection.names_in(it["spec"]))
    )
    return sorted(set(map(meta.namespace, users)))


def _digests(images: Collection[str]) -> set[str]:
    """Return the digests in these image names. Removing an image removes all names
    with its digest.
    """
    return {each.rpartition("@")[2] for each in images}
