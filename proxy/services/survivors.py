"""Keeps Services open while a restarted node process corrects the readiness of its pods.

If the process was away for longer than the node's grace period, the control plane marks its pods
as not Ready, although they still serve. The kubelet undoes that, but the proxy may see the mark
first, and would then refuse the clients that have waited for it.
"""

import asyncio
import contextlib
from collections.abc import Callable, Set

from podling.kube.control.informer import Informer
from podling.kube.objects import conditions, meta, pod_state
from podling.kube.objects.endpoint_slices import SERVICE_NAME_LABEL
from podling.kube.objects.meta import Object
from podling.proxy.services import all_ports, routing_table
from podling.proxy.services.routing_table import Slices

TRUST_SECONDS = 30.0
"""For how long after the start the pods' own readiness counts."""
PODS_SECONDS = 2.0
"""How long to wait for the list of pods. Services must also work without the API."""


class Survivors:
    """The pods that have outlived the previous node process."""

    def __init__(self, pods: Informer, running: Callable[[], Set[str]]) -> None:
        """`pods` has this node's pods, and `running` returns the UIDs of those with a process."""
        self._pods = pods
        self._running = running
        self._uids: Set[str] = running()

    async def follow(self, on_change: Callable[[], None]) -> None:
        """Call `on_change` whenever `restored` may differ, and return once it changes nothing."""
        unsubscribe = self._pods.subscribe(lambda _: on_change())
        try:
            await asyncio.sleep(TRUST_SECONDS)
        finally:
            unsubscribe()
        self._uids = frozenset()
        on_change()

    async def wait_for_pods(self) -> None:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(PODS_SECONDS):
                await self._pods.wait_synced()

    def restored(self, slices: Slices, source: Informer) -> Slices:
        """Count the survivors as ready in each Service that has no other ready endpoint."""
        if not self._uids:
            return slices
        closed = {key for key, ports in slices.items() if not any(each.ready for each in ports)}
        alive = self._uids & self._running()
        serving = {meta.uid(pod) for pod in self._pods.objects() if _serves(pod)} & alive
        found = []
        for key in sorted(source.keys()) if closed and serving else ():
            name = (source.labels(key) or {}).get(SERVICE_NAME_LABEL, "")
            if meta.join_key(key.partition("/")[0], name) in closed and (obj := source.get(key)):
                found.append(all_ports.read_slice(_with_ready(obj, serving)))
        return {**slices, **routing_table.by_service(found)}


def _serves(pod: Object) -> bool:
    """The control plane changes only the condition Ready, which the kubelet derives from these."""
    gates = (each["conditionType"] for each in pod["spec"].get("readinessGates") or ())
    needed = "ContainersReady", *gates
    return pod_state.is_active(pod) and all(conditions.status_of(pod, e) == "True" for e in needed)


def _with_ready(endpoint_slice: Object, uids: Set[str]) -> Object:
    endpoints = [
        each | {"conditions": {"ready": True}}
        if (each.get("targetRef") or {}).get("uid") in uids
        else each
        for each in endpoint_slice.get("endpoints") or ()
    ]
    return endpoint_slice | {"endpoints": endpoints}
