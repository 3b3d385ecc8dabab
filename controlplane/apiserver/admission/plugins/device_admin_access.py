"""The DeviceAdminAccess admission plugin.

It allows `adminAccess` to devices only for ResourceClaims in a namespace with the admin-access
label. Upstream makes this check in the claim's strategy, not in a plugin.
"""

from podling.controlplane.apiserver.admission.attributes import CREATE, UPDATE, Admission
from podling.controlplane.apiserver.admission.listers import Existing
from podling.controlplane.apiserver.strategies.validation.rules import value_at
from podling.kube import kinds
from podling.kube.objects import errors, meta

ADMIN_ACCESS = "resource.kubernetes.io/admin-access"
"""The namespace label that allows admin access."""


class DeviceAdminAccess:
    applies_to = (kinds.RESOURCE_CLAIM, kinds.RESOURCE_CLAIM_TEMPLATE)
    operations = (CREATE, UPDATE)

    def __init__(self, namespaces: Existing) -> None:
        self._namespaces = namespaces

    async def validate(self, admission: Admission) -> None:
        added = _admin_access_paths(admission.obj) - _admin_access_paths(admission.old)
        if not added:
            return
        namespace = await self._namespaces.find(admission.namespace)
        if meta.labels(namespace or {}).get(ADMIN_ACCESS) != "true":
            text = (
                f"admin access to devices requires the `{ADMIN_ACCESS}: true` label on the "
                "containing namespace"
            )
            cause = errors.FieldError.forbidden(min(added), text)
            raise errors.Invalid(kind=admission.kind, name=admission.name, errors=[cause])


def _admin_access_paths(obj: meta.Object | None) -> set[str]:
    """Where a claim or its template has admin access."""
    lists = (
        "spec.devices.requests",
        "spec.spec.devices.requests",
        "status.allocation.devices.results",
    )
    return {
        f"{path}[{index}].adminAccess"
        for path in lists
        for index, item in enumerate(value_at(obj, path) or ())
        if item.get("exactly", item).get("adminAccess")
    }
