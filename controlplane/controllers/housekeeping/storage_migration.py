"""The StorageVersionMigration controller, which has every object of a resource stored anew.

It sends each object a patch that changes nothing. The API server writes only those that are stored
in an old version or under an old encryption key.

Source: the Kubernetes document "Migrate Kubernetes Objects Using Storage Version Migration" and
pkg/controller/storageversionmigrator, including its reasons.
"""

import asyncio
from contextlib import aclosing, suppress

from podling.controlplane.controllers import batches
from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import Controller
from podling.kube import kinds
from podling.kube.client.discovery import served_kinds
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.custom import definition
from podling.kube.kinds import CUSTOM_RESOURCE_DEFINITION, Kind
from podling.kube.objects import conditions, meta, timestamps
from podling.kube.objects.errors import ApiError, Conflict, Forbidden, NotFound
from podling.kube.objects.meta import Object

RUNNING, SUCCEEDED, FAILED = "Running", "Succeeded", "Failed"
REASONS = {
    RUNNING: "StorageVersionMigrationInProgress",
    SUCCEEDED: "StorageVersionMigrationSucceeded",
    FAILED: "StorageVersionMigrationFailed",
}
DISCOVERY_SECONDS = 30.0
"""Seconds that a migration waits for its resource, whose CRD may be applied along with it."""
SETTLE_SECONDS = 1.0
"""Seconds for every API server to learn of a CRD's storage version before objects are listed."""
AT_A_TIME = 10
"""Most concurrent patches."""
REFUSALS = frozenset({400, 403, 405, 422})
"""The status codes of errors that another attempt would get again."""


class Refused(Exception):
    """An object cannot be rewritten, so the migration has failed."""


class StorageMigrationController(Controller):
    """Runs one migration at a time. One that is interrupted starts over, which is cheap."""

    def __init__(self, context: ControllerContext) -> None:
        super().__init__(context, kinds.STORAGE_VERSION_MIGRATION)

    async def reconcile(self, key: str) -> Result:
        migration = self.owners.get(key)
        if migration is None or _has_ended(migration):
            return DONE
        kind = await self._find(migration["spec"]["resource"])
        if kind is None:
            created = timestamps.parse_time(migration["metadata"]["creationTimestamp"])
            if self.context.clock() < created + DISCOVERY_SECONDS:
                return RequeueAfter(1.0)
            await self._set(migration, FAILED, "resource does not exist in discovery")
            return DONE
        try:
            await self._migrate(migration, kind)
        except Refused as error:
            await self._set(migration, FAILED, f"migration encountered unhandled error: {error}")
        return DONE

    async def _find(self, resource: Object) -> Kind | None:
        wanted = resource.get("group") or "", resource["resource"]
        for served in await served_kinds(self.context.client):
            kind = served.kind
            if (kind.group, kind.plural) == wanted and served.verbs >= {"list", "patch"}:
                return kind
        return None

    async def _migrate(self, migration: Object, kind: Kind) -> None:
        client, crd = self.context.client, None
        with suppress(NotFound):
            crd = await client.get(CUSTOM_RESOURCE_DEFINITION, f"{kind.plural}.{kind.group}")
            await asyncio.sleep(SETTLE_SECONDS)

        async def rewrite(obj: Object) -> None:
            await self._rewrite(kind, obj)

        async with aclosing(client.pages(kind)) as pages:
            async for page in pages:
                text = "The migration is running"
                if not await self._set(migration, RUNNING, text, page.resource_version):
                    return
                for start in range(0, len(page.items), AT_A_TIME):
                    some = page.items[start : start + AT_A_TIME]
                    if failure := await batches.all_of(some, rewrite, self.name):
                        raise _classified(failure)
        if crd is not None:
            await self._trim_stored_versions(crd)
        await self._set(migration, SUCCEEDED, "The migration has succeeded")

    async def _rewrite(self, kind: Kind, obj: Object) -> None:
        same = {"uid": meta.uid(obj), "resourceVersion": meta.resource_version(obj)}
        client, name, namespace = self.context.client, meta.name(obj), meta.namespace(obj)
        try:
            await client.patch(kind, name, {"metadata": same}, namespace)
        except (Conflict, NotFound) as error:
            # An object that was changed or deleted since it was listed needs nothing more, but
            # admission may deny an update with these codes too.
            try:
                current = await client.get(kind, name, namespace)
            except NotFound:
                return
            if meta.resource_version(current) == meta.resource_version(obj):
                raise Forbidden(kind=kind, name=name, message=str(error)) from None

    async def _trim_stored_versions(self, before: Object) -> None:
        """Record that a CRD's objects have one version. Raises Conflict if its spec has changed."""
        client, name = self.context.client, meta.name(before)
        crd = await client.get(CUSTOM_RESOURCE_DEFINITION, name)
        if (meta.uid(crd), meta.generation(crd)) != (meta.uid(before), meta.generation(before)):
            raise Conflict(kind=CUSTOM_RESOURCE_DEFINITION, name=name)
        stored = [each["name"] for each in definition.versions(crd) if each.get("storage")]
        patch = {
            "metadata": {"resourceVersion": meta.resource_version(crd)},
            "status": {"storedVersions": stored},
        }
        await client.patch(CUSTOM_RESOURCE_DEFINITION, name, patch, subresource="status")

    async def _set(self, migration: Object, state: str, message: str, revision: str = "") -> bool:
        """Make `state` the one true condition. Returns False if the migration is gone or over."""
        try:
            current = await self.context.client.get(self.kind, meta.name(migration))
        except NotFound:
            return False
        if meta.uid(current) != meta.uid(migration) or _has_ended(current):
            return False
        status, now = dict(current.get("status") or {}), self.context.clock()
        listed = status.get("conditions")
        if state != RUNNING and conditions.find(listed, RUNNING):
            listed = conditions.set_condition(
                listed, RUNNING, "False", REASONS[state], message, now
            )
        status["conditions"] = conditions.set_condition(
            listed, state, "True", REASONS[state], message, now
        )
        if revision and not status.get("resourceVersion"):
            status["resourceVersion"] = revision
        await self.write_status(current, status)
        return True


def _has_ended(migration: Object) -> bool:
    return any(conditions.status_of(migration, each) == "True" for each in (SUCCEEDED, FAILED))


def _classified(failure: Exception) -> Exception:
    is_final = isinstance(failure, ApiError) and failure.code in REFUSALS
    return Refused(str(failure)) if is_final else failure
