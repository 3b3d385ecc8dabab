"""What must be known before a pod is removed without the word of its node.

A silent node may be cut off or paused, and still run its pods. Removing a pod's object lets its
successor start, which is harmless only if the two can run side by side.

Source: the Kubernetes documents "Force Delete StatefulSet Pods" and "Non-graceful node shutdown".
"""

from collections.abc import Awaitable, Callable
from enum import Enum, auto

from podling.kube.objects import conditions, meta, volumes
from podling.kube.objects.meta import Object

OUT_OF_SERVICE = "node.kubernetes.io/out-of-service"
STATEFUL_POD = "statefulset.kubernetes.io/pod-name"
RECHECK = 2.0
"""Seconds between two looks at the processes of a node for which a pod is waiting."""
WAITING = "WaitingForNode"
"""The reason of the Event on such a pod."""


class Liveness(Enum):
    """What is known about the processes of a node and its pods."""

    DEAD = auto()
    MAY_RUN = auto()
    UNMANAGED = auto()
    """Podling does not run this node, or no longer does, so only its Node object tells."""


#: Returns the liveness of the node with a given name.
LivenessCheck = Callable[[str], Awaitable[Liveness]]


async def unmanaged(_node: str) -> Liveness:
    """The `LivenessCheck` of a control plane that runs no nodes."""
    return Liveness.UNMANAGED


def must_run_once(pod: Object) -> bool:
    """Whether the pod has an identity or data that its successor would share.

    Any claim counts, because operators of databases use bare pods and any access mode.
    """
    return STATEFUL_POD in meta.labels(pod) or any(volumes.claims_of(pod))


def has_kubelet(node: Object) -> bool:
    """Whether a kubelet has registered the node, unlike one that a test has made up."""
    info = (node.get("status") or {}).get("nodeInfo") or {}
    return bool(info.get("containerRuntimeVersion"))


def is_out_of_service(node: Object) -> bool:
    """Whether a node that is not Ready is declared to be off. Any effect of the taint counts."""
    keys = (taint.get("key") for taint in (node.get("spec") or {}).get("taints") or ())
    return OUT_OF_SERVICE in keys and conditions.status_of(node, "Ready") != "True"
