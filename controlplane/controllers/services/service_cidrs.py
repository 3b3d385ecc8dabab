"""The ServiceCIDR controller, which keeps a range for as long as a Service depends on it.

Source: the Kubernetes document "Extend Service IP Ranges" and pkg/controller/servicecidrs,
including its messages.
"""

import ipaddress

from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import Controller
from podling.kube import kinds
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.objects import conditions, meta, service_cidrs, timestamps
from podling.kube.objects.meta import Object
from podling.kube.objects.service_cidrs import Routed

FINALIZER = "networking.k8s.io/service-cidr-finalizer"
GRACE = 10.0
"""Seconds for every API server to stop allocating from a range whose deletion has begun."""
IN_USE = (
    "There are still IPAddresses referencing the ServiceCIDR, please remove them or create a new "
    "ServiceCIDR"
)


class ServiceCidrController(Controller):
    """Sets the Ready condition and the finalizer of each ServiceCIDR."""

    def __init__(self, context: ControllerContext, routed: Routed) -> None:
        super().__init__(context, kinds.SERVICE_CIDR)
        self._routed = routed
        self._addresses = context.informers.informer(kinds.IP_ADDRESS)
        self._terminating: set[str] = set()
        self.also(self._addresses, lambda _: sorted(self._terminating))
        self.also(self.owners, lambda _: sorted(self._terminating))

    async def reconcile(self, key: str) -> Result:
        found = self.owners.get(key)
        if found is not None and meta.is_deleting(found):
            self._terminating.add(key)
            return await self._finalize(found)
        self._terminating.discard(key)
        if found is None:
            return DONE
        if FINALIZER not in meta.finalizers(found):
            found["metadata"]["finalizers"] = [*meta.finalizers(found), FINALIZER]
            found = await self.context.client.update(self.kind, found)
        if problem := service_cidrs.routing_problem(found, self._routed):
            await self._set_ready(found, conditions.FALSE, "NotRoutable", problem)
        else:
            await self._set_ready(
                found, conditions.TRUE, "Ready", "Kubernetes Service CIDR is ready"
            )
        return DONE

    async def _finalize(self, found: Object) -> Result:
        if FINALIZER not in meta.finalizers(found):
            return DONE
        if self._is_needed(found):
            await self._set_ready(found, conditions.FALSE, "Terminating", IN_USE)
            return DONE
        deleted = timestamps.parse_time(found["metadata"]["deletionTimestamp"])
        if (left := deleted + GRACE - self.context.clock()) > 0:
            return RequeueAfter(left)
        found["metadata"]["finalizers"].remove(FINALIZER)
        await self.context.client.update(self.kind, found)
        return DONE

    def _is_needed(self, found: Object) -> bool:
        """Whether an allocated address is in this range, and in no other that is staying."""
        own = service_cidrs.networks(found)
        others = [
            network
            for each in self.owners.objects()
            if not meta.is_deleting(each)
            for network in service_cidrs.networks(each)
        ]
        return any(
            any(address in each for each in own) and not any(address in each for each in others)
            for address in map(ipaddress.ip_address, self._addresses.keys())
        )

    async def _set_ready(self, found: Object, status: str, reason: str, message: str) -> None:
        before = (found.get("status") or {}).get("conditions")
        listed = conditions.set_condition(
            before, "Ready", status, reason, message, self.context.clock()
        )
        await self.write_status(found, {"conditions": listed})
