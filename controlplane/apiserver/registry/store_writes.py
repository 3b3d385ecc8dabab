"""The last step of a write: one compare-and-swap, with its allocations and its quota."""

from podling.controlplane.apiserver.admission.attributes import Admission
from podling.controlplane.apiserver.heavy_work import weigh
from podling.controlplane.apiserver.registry import (
    exclusive_attachments,
    object_meta,
    write_steps,
)
from podling.controlplane.apiserver.registry.call import Call
from podling.controlplane.apiserver.registry.dependencies import RegistryDependencies
from podling.controlplane.apiserver.registry.write_hooks import NoHook, WriteHook
from podling.controlplane.apiserver.resources.record import Resource
from podling.controlplane.apiserver.storage.interface import (
    KeyValue,
    OutcomeUnknown,
    Put,
    TooLarge,
    WriteResult,
)
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.kube.patches import manager_entries

_NO_HOOK = NoHook()


class StoreWrites:
    """Stores, marks and removes objects that have passed admission and validation."""

    def __init__(self, parts: RegistryDependencies) -> None:
        self._dependencies = parts
        self._storage = parts.storage
        self._heavy = parts.heavy

    async def mark(
        self, resource: Resource, kv: KeyValue, obj: Object, *, dry_run: bool
    ) -> WriteResult:
        weight = weigh(kv.value, waits=resource.waits)
        value = await self._heavy.run(weight, write_steps.dump, resource, obj, kv)
        if dry_run or value is None:
            return WriteResult(True, kv.mod_revision, None)
        return await self._storage.put(
            kv.key, value, expected_revision=kv.mod_revision, lease=kv.lease
        )

    async def remove(
        self, resource: Resource, kv: KeyValue, old: Object, *, dry_run: bool
    ) -> WriteResult:
        if dry_run:
            return WriteResult(True, kv.mod_revision, None)
        result = await self._storage.delete(kv.key, expected_revision=kv.mod_revision)
        if result.succeeded:
            await self._hook(resource).released(old)
        return result

    async def store(
        self,
        resource: Resource,
        obj: Object,
        admission: Admission,
        call: Call,
        kv: KeyValue | None = None,
    ) -> WriteResult:
        """Allocate, charge quota and store `obj` by compare-and-swap against `kv` (None to
        create).

        As upstream, an object that is too large only with its `managedFields` is stored without
        them, except by an apply, whose next one would depend on them.
        """
        try:
            return await self._put(resource, obj, admission, call, kv)
        except TooLarge:
            if call.has_managers or not manager_entries.of(obj):
                raise
        object_meta.keep_managers(obj, [])
        return await self._put(resource, obj, admission, call, kv)

    async def _put(
        self, resource: Resource, obj: Object, admission: Admission, call: Call, kv: KeyValue | None
    ) -> WriteResult:
        old = admission.old
        quota = self._dependencies.quota
        dry_run = call.options.dry_run
        reservation = await self._hook(resource).reserve(obj, old, dry_run=dry_run)
        key = resource.storage_key(meta.namespace(obj), meta.name(obj))
        expected = kv.mod_revision if kv else 0
        try:
            weight = write_steps.coding_weight(resource, call.weight)
            value = await self._heavy.run(
                weight, write_steps.dump, resource, obj, kv, self._dependencies.values_max
            )
            if dry_run or value is None:
                # The value is None if conversion to the stored version leaves no change.
                # Nothing is written, so a read takes the place of the compare-and-swap.
                await quota.check(admission)
                current = (await self._storage.get(key)).kv
                same = (current.mod_revision if current else 0) == expected
                return WriteResult(same, expected, None if same else current)
            lease = await self._dependencies.lease_for(resource.kind)
            # A patient write may wait briefly, to share a disk sync with others.
            patient = old is not None and resource.strategy.can_wait(obj, old)
            put = Put(key, value, expected, lease)
            if old is None and exclusive_attachments.applies(resource, obj):
                result = await exclusive_attachments.create(self._storage, resource, obj, put)
            else:
                result = await quota.put(admission, put, patient=patient)
        except OutcomeUnknown:
            # The object may exist, so it keeps its addresses. `ClaimRepair` frees them if not.
            raise
        except Exception:
            if not dry_run:
                await reservation.rollback()
            raise
        if result.succeeded:
            await reservation.commit()
        else:
            await reservation.rollback()
        return result

    def _hook(self, resource: Resource) -> WriteHook:
        return self._dependencies.hooks.get(resource.kind, _NO_HOOK)
