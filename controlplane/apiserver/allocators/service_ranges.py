"""The ranges of cluster IPs: the server's own, and those that ServiceCIDR objects add."""

from dataclasses import dataclass

from podling.controlplane.apiserver.registry.write_hooks import NoHook, Nothing, Reservation
from podling.controlplane.apiserver.resources.record import Resource
from podling.controlplane.apiserver.watch_cache.object_lists import REFRESH_SECONDS
from podling.controlplane.apiserver.watch_cache.watch_cache import WatchCache
from podling.kube.kinds import SERVICE_CIDR
from podling.kube.objects import conditions, errors, meta, service_cidrs
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object
from podling.kube.objects.service_cidrs import Network, Routed


@dataclass(frozen=True, slots=True)
class AddedRanges:
    """Reads from the watch cache which ServiceCIDRs may be allocated from."""

    cache: WatchCache
    resource: Resource
    routed: Routed

    async def networks(self) -> list[Network]:
        """Return the ranges of the ServiceCIDRs that are neither terminating nor unusable."""
        # One may have been created through another server a moment ago.
        await self.cache.refresh(REFRESH_SECONDS)
        entries = self.cache.of(self.resource).snapshot(self.resource.storage_range())
        return [
            network
            for each in (entry.decode() for entry in entries)
            # As upstream, one without the condition counts, since there may be no controller.
            if not meta.is_deleting(each)
            and conditions.status_of(each, "Ready") != conditions.FALSE
            and not service_cidrs.routing_problem(each, self.routed)
            for network in service_cidrs.networks(each)
        ]


class RoutedOnly(NoHook):
    """The `WriteHook` that refuses a ServiceCIDR whose Services nobody could reach."""

    def __init__(self, routed: Routed) -> None:
        self._routed = routed

    async def reserve(self, new: Object, old: Object | None, *, dry_run: bool) -> Reservation:
        is_changed = old is None or old["spec"] != new["spec"]
        if is_changed and (problem := service_cidrs.routing_problem(new, self._routed)):
            wrong = FieldError.invalid("spec.cidrs", new["spec"]["cidrs"], problem)
            raise errors.Invalid(kind=SERVICE_CIDR, name=meta.name(new), errors=[wrong])
        return Nothing()
