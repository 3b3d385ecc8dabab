"""The OwnerReferencesPermissionEnforcement admission plugin.

An owner reference can get an object deleted, so changing one requires the permission to delete the
object. `blockOwnerDeletion` holds up the owner, so setting it requires the permission to update the
owner's `finalizers`.
"""

from functools import partial

from podling.controlplane.apiserver.access_control import AccessControl
from podling.controlplane.apiserver.admission.attributes import CREATE, UPDATE, Admission
from podling.controlplane.apiserver.authorization.authz import Attributes
from podling.controlplane.apiserver.resources.catalogue import Catalogue
from podling.kube.objects import meta
from podling.kube.objects.meta import Object


class OwnerReferencesPermissionEnforcement:
    applies_to = None
    operations = (CREATE, UPDATE)

    def __init__(self, access: AccessControl, catalogue: Catalogue) -> None:
        self._access = access
        self._catalogue = catalogue

    async def validate(self, admission: Admission) -> None:
        new, old = (meta.owner_references(each or {}) for each in (admission.obj, admission.old))
        if new != old:
            await self._access.settle(admission.user, partial(self._check, admission, new, old))

    def _check(self, admission: Admission, new: list[Object], old: list[Object]) -> None:
        if admission.operation == UPDATE:
            deletion = Attributes(
                admission.user,
                "delete",
                is_resource=True,
                group=admission.kind.group,
                resource=admission.kind.plural,
                subresource=admission.subresource,
                namespace=admission.namespace,
                name=admission.name,
            )
            self._require(admission, deletion, "an ownerRef on a resource you can't delete")
        blocking = {each.get("uid") for each in old if each.get("blockOwnerDeletion")}
        for owner in new:
            if owner.get("blockOwnerDeletion") and owner.get("uid") not in blocking:
                self._check_blocking(admission, owner)

    def _check_blocking(self, admission: Admission, owner: Object) -> None:
        finalizing = partial(
            Attributes, admission.user, "update", is_resource=True, subresource="finalizers"
        )
        version, kind = owner.get("apiVersion", ""), owner.get("kind", "")
        resource = self._catalogue.find_kind(version, kind)
        if resource is None:
            # Who may finalize everything needs no owner of a known kind.
            everything = finalizing(group="*", resource="*", name="*")
            if self._access.authorizer.authorize(everything).allowed:
                return
            raise admission.forbidden(
                "cannot set blockOwnerDeletion in this case because cannot find RESTMapping for "
                f'APIVersion {version} Kind {kind}: no matches for kind "{kind}" in version '
                f'"{version}"'
            )
        wanted = finalizing(
            group=resource.kind.group,
            resource=resource.kind.plural,
            namespace=admission.namespace if resource.kind.namespaced else "",
            name=owner.get("name", ""),
        )
        what = "blockOwnerDeletion if an ownerReference refers to a resource you can't set"
        self._require(admission, wanted, f"{what} finalizers on")

    def _require(self, admission: Admission, wanted: Attributes, what: str) -> None:
        decision = self._access.authorizer.authorize(wanted)
        self._access.note(wanted, allowed=decision.allowed)
        if not decision.allowed:
            # Upstream's message ends with the authorizer's error, and people search for it so.
            raise admission.forbidden(f"cannot set {what}: {decision.reason}, <nil>")
