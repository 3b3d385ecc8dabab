"""The DeviceStatusAccess admission plugin.

Changing a driver's entries in a ResourceClaim's `status.devices` requires a permission on
`resourceclaims/driver` with that driver's name. Upstream makes this check in the claim's strategy,
since 1.36. Source: pkg/registry/resource, `AuthorizedForDeviceStatus`.
"""

from functools import partial

from podling.controlplane.apiserver import users
from podling.controlplane.apiserver.access_control import AccessControl
from podling.controlplane.apiserver.admission.attributes import UPDATE, Admission
from podling.controlplane.apiserver.authorization.authz import Attributes, forbidden
from podling.controlplane.apiserver.strategies.validation.rules import value_at
from podling.kube import kinds
from podling.kube.objects import errors
from podling.kube.objects.meta import Object

_NODE_NAME = "authentication.kubernetes.io/node-name"


class DeviceStatusAccess:
    applies_to = (kinds.RESOURCE_CLAIM,)
    operations = (UPDATE,)

    def __init__(self, access: AccessControl) -> None:
        self._access = access

    async def validate(self, admission: Admission) -> None:
        allocation = value_at(admission.obj, "status.allocation")
        if allocation is None:  # Whoever deallocates a claim removes the entries of all drivers.
            return
        verb = "patch" if getattr(admission.options, "is_patch", False) else "update"
        verbs = [f"arbitrary-node:{verb}"]
        if _is_on_node(admission.user, allocation):
            verbs.insert(0, f"associated-node:{verb}")
        causes = []
        for driver in _changed_drivers(admission):
            try:
                await self._access.settle(
                    admission.user, partial(self._require, admission, driver, verbs)
                )
            except errors.Forbidden as error:
                needed = f'resource="resourceclaims/driver", verb="[{" ".join(verbs)}]"'
                text = f"changing status.devices requires {needed} permission: {error}"
                causes.append(errors.FieldError.forbidden("status.devices", text))
        if causes:
            raise errors.Invalid(kind=admission.kind, name=admission.name, errors=causes)

    def _require(self, admission: Admission, driver: str, verbs: list[str]) -> None:
        alternatives = [
            Attributes(
                admission.user,
                verb,
                is_resource=True,
                group=admission.kind.group,
                resource=admission.kind.plural,
                subresource="driver",
                namespace=admission.namespace,
                name=driver,
            )
            for verb in verbs
        ]
        if not any(self._access.observed.authorize(one).allowed for one in alternatives):
            raise forbidden(alternatives[0])


def _changed_drivers(admission: Admission) -> list[str]:
    old = value_at(admission.old, "status.devices") or []
    new = value_at(admission.obj, "status.devices") or []
    return sorted({one.get("driver", "") for one in old + new if one not in old or one not in new})


def _is_on_node(user: users.User, allocation: Object) -> bool:
    """Whether the user is a ServiceAccount whose token is bound to the allocation's only node."""
    match value_at(allocation, "nodeSelector.nodeSelectorTerms"):
        case [
            {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]} as term
        ] if not term.get("matchExpressions"):
            is_account = users.split_service_account(user.name) is not None
            return is_account and tuple(user.extra.get(_NODE_NAME, ())) == (node,)
    return False
