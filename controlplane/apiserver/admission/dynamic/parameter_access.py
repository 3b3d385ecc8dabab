"""The ParameterAccess admission plugin.

A policy can show its parameters in a message or copy them into an object. So whoever names them,
in `paramKind` or `paramRef`, must be allowed to read them. Upstream makes this check in storage.
"""

from podling.controlplane.apiserver.access_control import AccessControl
from podling.controlplane.apiserver.admission.attributes import CREATE, UPDATE, Admission
from podling.controlplane.apiserver.admission.dynamic.parts import Parts
from podling.controlplane.apiserver.authorization.authz import Attributes
from podling.kube import kinds
from podling.kube.objects import errors
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

_POLICIES = {
    kinds.MUTATING_ADMISSION_POLICY_BINDING: kinds.MUTATING_ADMISSION_POLICY,
    kinds.VALIDATING_ADMISSION_POLICY_BINDING: kinds.VALIDATING_ADMISSION_POLICY,
}


class ParameterAccess:
    applies_to = (*_POLICIES, *_POLICIES.values())
    operations = (CREATE, UPDATE)

    def __init__(self, access: AccessControl, parts: Parts) -> None:
        self._access = access
        self._parts = parts

    async def validate(self, admission: Admission) -> None:
        spec, old = ((each or {}).get("spec") or {} for each in (admission.obj, admission.old))
        if all(spec.get(each) == old.get(each) for each in ("paramKind", "paramRef", "policyName")):
            return
        user = admission.user.name
        if wanted := spec.get("paramKind"):
            text = (
                f'user {user} must have "get" permission on all objects of the referenced '
                f"paramKind (kind={wanted['kind']}, apiVersion={wanted['apiVersion']})"
            )
            everywhere = {"name": "*", "namespace": "*"}
            await self._require(
                admission, wanted, everywhere, FieldError.forbidden("spec.paramKind", text)
            )
        elif reference := spec.get("paramRef"):
            verb = "get" if reference.get("name") else "list"
            text = f'user {user} does not have "{verb}" permission on the object referenced by '
            text += "paramRef"
            wanted = await self._param_kind(admission, spec["policyName"])
            await self._require(
                admission, wanted, reference, FieldError.forbidden("spec.paramRef", text)
            )

    async def _param_kind(self, admission: Admission, policy: str) -> Object | None:
        resource = self._parts.catalogue.of(_POLICIES[admission.kind])
        found = (await self._parts.storage.get(resource.storage_key("", policy))).kv
        return None if found is None else resource.load(found)["spec"].get("paramKind")

    async def _require(
        self, admission: Admission, wanted: Object | None, reference: Object, error: FieldError
    ) -> None:
        """Raise `error` unless the user may read the objects; all kinds, if theirs is unknown."""
        catalogue, name = self._parts.catalogue, reference.get("name") or ""
        known = catalogue.find_kind(wanted["apiVersion"], wanted["kind"]) if wanted else None
        attributes = Attributes(
            admission.user,
            "get" if name else "list",
            is_resource=True,
            group=wanted["apiVersion"].rpartition("/")[0] if wanted else "*",
            resource=known.kind.plural if known else "*",
            namespace=reference.get("namespace") or "",
            name=name,
        )
        if not self._access.observed.authorize(attributes).allowed:
            await self._access.catch_up()
            if not self._access.observed.authorize(attributes).allowed:
                raise errors.Invalid(kind=admission.kind, name=admission.name, errors=[error])
