"""Runs the work on a pod's volumes that a file system can hold up, at that pod's cost only."""

import asyncio
import threading
from collections.abc import Callable

from podling.aiokit.concurrency.own_threads import in_own_thread
from podling.kube.objects.meta import Object
from podling.node.kubelet.containers.references import VolumeError
from podling.node.kubelet.planning import pod_spec

WAIT_SECONDS = 125.0
"""How long a caller waits: a little longer than an NFS mount may take, which has a better error."""
ELSEWHERE = frozenset({"csi", "ephemeral", "hostPath", "nfs", "persistentVolumeClaim"})
"""The volume types whose files may be on any file system."""


def may_hang(pod: Object) -> bool:
    """Whether a pod's volumes can be on a file system other than the kubelet's own."""
    volumes = pod["spec"].get("volumes") or ()
    return any(ELSEWHERE & each.keys() for each in volumes) or pod_spec.shares_mounts(pod)


class PodThreads:
    """Gives each pod at most one thread at a time, however often a call times out."""

    def __init__(self, seconds: float = WAIT_SECONDS) -> None:
        self._seconds = seconds
        self._running: dict[str, asyncio.Future[object]] = {}
        self._afterward: dict[str, list[Callable[[], object]]] = {}
        """For each pod that has a thread, what that thread must do when its call has returned."""
        self._lock = threading.Lock()

    async def run[T](self, uid: str, call: Callable[[], T]) -> T:
        """Wait for the pod's earlier call, then for this one. Raises VolumeError on a timeout.

        After a timeout or cancellation, the call goes on.
        """
        try:
            async with asyncio.timeout(self._seconds) as deadline:
                while earlier := self._running.get(uid):
                    await asyncio.wait([earlier])
                return await asyncio.shield(self._start(uid, call))
        except TimeoutError:
            if not deadline.expired():
                raise
            raise VolumeError(
                f"Unable to attach or mount volumes: timed out after {self._seconds:g} seconds; "
                "a file system does not answer, or has very many files to give the fsGroup"
            ) from None

    def defer(self, uid: str, clean_up: Callable[[], object]) -> bool:
        """If the pod has a thread, have it call `clean_up` last, and return True. Thread-safe."""
        with self._lock:
            if uid in self._afterward:
                self._afterward[uid].append(clean_up)
            return uid in self._afterward

    def _start[T](self, uid: str, call: Callable[[], T]) -> asyncio.Future[T]:
        def work() -> T:
            try:
                return call()
            finally:
                with self._lock:
                    deferred = self._afterward.pop(uid)
                for clean_up in deferred:
                    clean_up()

        def forget(future: asyncio.Future[T]) -> None:
            del self._running[uid]
            if not future.cancelled():
                future.exception()  # Nobody may be waiting for it any more.

        self._afterward[uid] = []
        future = in_own_thread(work)
        future.add_done_callback(forget)
        self._running[uid] = future  # type: ignore[assignment]
        return future
