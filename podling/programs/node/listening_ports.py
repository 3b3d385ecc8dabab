"""Notes on a node's pods where they listen, if a Service with ALL_PORTS selects them.

The kernel announces no new listener, so the pods are looked at again and again: often after a
change of their Service's endpoints, such as a pod that has become ready, and then rarely.
"""

import asyncio
import contextlib
import logging
from collections.abc import Mapping

from podling.aiokit.concurrency.loop_component import LoopComponent
from podling.aiokit.concurrency.tasks import OnDeath
from podling.aiokit.sockets import addresses
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.control.event_recorder import WARNING, EventRecorder
from podling.kube.control.informer import InformerFactory
from podling.kube.objects import annotation_values, meta
from podling.kube.objects.annotation_values import LISTENING, PORTS_MAX, Port
from podling.kube.objects.endpoint_slices import SERVICE_NAME_LABEL
from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object
from podling.node.listen_records import ListenRecords
from podling.node.runtime.cri.pod_listeners import PodListeners
from podling.node.runtime.cri.pod_table import PodTable
from podling.proxy.readings import Readings

log = logging.getLogger(__name__)

SETTLE_SECONDS, QUICK_SECONDS, SLOW_SECONDS = 0.05, 0.5, 3.0
QUICK_LOOKS = 40
TOO_MANY = f"Its Services lead only to the first {PORTS_MAX} of the ports on which it listens."


def reachable(ports: Mapping[Port, bool], client_ports: range) -> list[Port]:
    """Leave out the ports on localhost, and the UDP sockets that seem to be clients."""
    return sorted(
        (protocol, number)
        for (protocol, number), is_on_localhost in ports.items()
        if not is_on_localhost and (protocol == "TCP" or number not in client_ports)
    )


class ListeningPorts(LoopComponent):
    """The component that keeps the annotation LISTENING of this node's pods."""

    name = "listening-ports"

    def __init__(
        self,
        table: PodTable,
        records: ListenRecords,
        client: Client,
        informers: InformerFactory,
        events: EventRecorder,
        on_death: OnDeath | None,
    ) -> None:
        self._table = table
        self._records = records
        self._client = client
        self._events = events
        self._services = informers.informer(kinds.SERVICE)
        self._slices = informers.informer(kinds.ENDPOINT_SLICE)
        self._read_services = Readings(self._services, _key_with_all_ports)
        self._read_slices = Readings(self._slices, _selected)
        self._written: dict[str, list[Port]] = {}
        """By pod UID."""
        self._changed = asyncio.Event()
        super().__init__(on_death)

    async def start(self) -> None:
        for informer in (self._services, self._slices):
            informer.subscribe(lambda _: self._changed.set())
        await super().start()

    async def _run(self) -> None:
        looks, pods = 0, set[str]()
        while True:
            pause = QUICK_SECONDS if looks < QUICK_LOOKS else SLOW_SECONDS
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(pause if pods else None):
                    await self._changed.wait()
            if self._changed.is_set():
                self._changed.clear()
                services = set(self._read_services.current()) - {""}
                slices = self._read_slices.current()
                looks, pods = 0, {uid for key, uids in slices if key in services for uid in uids}
            await self._look(pods)
            looks += 1
            await asyncio.sleep(SETTLE_SECONDS)

    async def _look(self, pods: set[str]) -> None:
        self._written = {uid: ports for uid, ports in self._written.items() if uid in pods}
        listeners = PodListeners(self._table, self._records)
        for sandbox in self._table.sandboxes():
            pod = sandbox.config.metadata
            if pod.uid in pods and (found := listeners.of(sandbox)) is not None:
                ports = reachable(found, addresses.client_ports())
                if ports != self._written.get(pod.uid):
                    await self._write(pod.namespace, pod.name, pod.uid, ports)
                await asyncio.sleep(0)  # The node's traffic goes on between two pods.

    async def _write(self, namespace: str, name: str, uid: str, ports: list[Port]) -> None:
        text = annotation_values.write_ports(ports[:PORTS_MAX]) or None
        patch = {"metadata": {"uid": uid, "annotations": {LISTENING: text}}}
        try:
            pod = await self._client.patch(kinds.POD, name, patch, namespace, subresource="status")
        except (ApiError, TransportError) as error:
            log.debug("cannot note the ports of the pod %s/%s: %s", namespace, name, error)
            return
        self._written[uid] = ports
        if len(ports) > PORTS_MAX:
            self._events.event(pod, WARNING, "PortsNotServed", TOO_MANY)


def _key_with_all_ports(service: Object) -> str:
    return meta.key(service) if annotation_values.has_all_ports(service) else ""


def _selected(endpoint_slice: Object) -> tuple[str, list[str]]:
    """Return the key of a slice's Service, and the UIDs of its pods."""
    name = meta.labels(endpoint_slice).get(SERVICE_NAME_LABEL, "")
    targets = (each.get("targetRef") or {} for each in endpoint_slice.get("endpoints") or ())
    key = meta.join_key(meta.namespace(endpoint_slice), name)
    return key, [each["uid"] for each in targets if "uid" in each]
