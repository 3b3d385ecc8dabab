"""Tracks the failed starts of one pod, and when to retry them. Pure."""

from podling.aiokit.timing import backoff
from podling.kube.objects.meta import Object
from podling.node.images import packed_names
from podling.node.kubelet.planning import pod_spec
from podling.node.kubelet.planning.pod_view import Hold, Waiting
from podling.node.kubelet.planning.restart_policy import DelayRange

RETRY = DelayRange(initial=1.0, cap=10.0)
"""The backoff delays after a failure to create a sandbox or a container."""
PACKED = DelayRange(initial=1.0, cap=3.0)
"""The delays for a packed project, which may arrive at any time and burdens no registry."""
LEASE_EXPIRED = "VolumeLeaseExpired"
LEASE_RETRY = 0.25
PULL_ERROR = "ErrImagePull"
PULL_BACK_OFF = "ImagePullBackOff"


class StartFailures:
    """The start back-offs of a pod by container name; "" stands for the volumes and sandbox."""

    def __init__(self, pull_delays: DelayRange) -> None:
        self._pull_delays = pull_delays
        self._counts: dict[str, int] = {}
        self.holds: dict[str, Hold] = {}

    def succeeded(self, name: str) -> None:
        self._counts.pop(name, None)
        self.holds.pop(name, None)

    def failed(self, pod: Object, name: str, waiting: Waiting, now: float) -> Waiting:
        """Record a failed start, doubling the back-off, and return the waiting state to report."""
        if waiting.reason == LEASE_EXPIRED:
            self.holds[name] = Hold(now + LEASE_RETRY, waiting)
            return waiting
        count = self._counts[name] = self._counts.get(name, 0) + 1
        pull = waiting.reason == PULL_ERROR
        delays = self._pull_delays if pull else RETRY
        image = (pod_spec.container(pod, name) or {}).get("image") if pull else None
        if image and packed_names.is_reserved(image):
            delays = PACKED
        delay = backoff.delay(delays.initial, delays.cap, count)
        if pull and count > 1:
            text = f'Back-off pulling image "{image}": {waiting.reason}: {waiting.message}'
            waiting = Waiting(PULL_BACK_OFF, text)
        self.holds[name] = Hold(now + delay, waiting)
        return waiting
