"""Writes the results of type checking into the status of each ValidatingAdmissionPolicy.

Upstream does this in kube-controller-manager. Here every API server does it, since it has the
schemas at hand; all come to the same result, and only the first one writes.
"""

import asyncio
import contextlib
import logging
from collections.abc import Iterable

from podling.controlplane.apiserver.admission.dynamic import type_checking
from podling.controlplane.apiserver.heavy_work import LIGHT, HeavyWork
from podling.controlplane.apiserver.registry.registry import Registry
from podling.controlplane.apiserver.resources.catalogue import Catalogue
from podling.controlplane.apiserver.storage.interface import StorageError
from podling.controlplane.apiserver.users import User
from podling.kube.cel.errors import CelUnavailable
from podling.kube.kinds import VALIDATING_ADMISSION_POLICY
from podling.kube.objects import errors, meta
from podling.kube.objects.meta import Object

log = logging.getLogger(__name__)

RETRY_SECONDS = 1.0


class PolicyStatus:
    """A watch cache `Index` of the policies whose status is out of date; `run` updates them."""

    def __init__(
        self, registry: Registry, catalogue: Catalogue, heavy: HeavyWork, user: User
    ) -> None:
        self._registry = registry
        self._catalogue = catalogue
        self._heavy = heavy
        self._user = user
        self.resource = catalogue.of(VALIDATING_ADMISSION_POLICY)
        self._unchecked: dict[str, Object] = {}
        self._has_work = asyncio.Event()

    def load(self, objects: Iterable[Object]) -> None:
        self._unchecked.clear()
        for obj in objects:
            self.put(obj)

    def put(self, obj: Object) -> None:
        self.remove(obj)
        if (obj.get("status") or {}).get("observedGeneration", 0) < meta.generation(obj):
            self._unchecked[meta.name(obj)] = obj
            self._has_work.set()

    def remove(self, obj: Object) -> None:
        self._unchecked.pop(meta.name(obj), None)

    async def run(self) -> None:
        while True:
            await self._has_work.wait()
            self._has_work.clear()
            while self._unchecked:
                name, policy = self._unchecked.popitem()
                try:
                    await self._check(policy)
                except StorageError:
                    self._unchecked.setdefault(name, policy)
                    await asyncio.sleep(RETRY_SECONDS)
                except CelUnavailable as error:
                    log.warning("cannot check the types of the policy %s: %s", name, error)
                except Exception:
                    # One malformed policy must not end the server.
                    log.exception("cannot check the types of the policy %s", name)

    async def _check(self, policy: Object) -> None:
        spec = policy["spec"]
        matched, params = type_checking.resources(spec, self._catalogue)
        check = type_checking.warnings
        found = await self._heavy.evaluate(LIGHT + 1, check, spec, matched, params)
        checked = {
            "observedGeneration": meta.generation(policy),
            "typeChecking": {"expressionWarnings": found} if found else {},
        }

        def change(old: Object) -> Object:
            if (meta.uid(old), old["spec"]) != (meta.uid(policy), spec):
                return old  # The newer one is checked in its turn.
            return {**old, "status": {**(old.get("status") or {}), **checked}}

        call = self._registry.call(self._user)
        with contextlib.suppress(errors.NotFound):
            await self._registry.update(
                self.resource, "", meta.name(policy), change, call, subresource="status"
            )
