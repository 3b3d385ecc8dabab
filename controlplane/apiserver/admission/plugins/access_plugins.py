"""Admission by user: NodeRestriction, and the prevention of privilege escalation."""

from cryptography.x509.oid import NameOID

from podling.controlplane.apiserver import users
from podling.controlplane.apiserver.access_control import AccessControl
from podling.controlplane.apiserver.admission.chain import CREATE, DELETE, Admission
from podling.controlplane.apiserver.admission.listers import Existing
from podling.controlplane.apiserver.admission.plugins import (
    node_restriction,
    pod_credentials,
    signer_permissions,
)
from podling.controlplane.apiserver.admission.plugins.escalation import EscalationCheck
from podling.controlplane.apiserver.resources.catalogue import Catalogue
from podling.controlplane.apiserver.strategies.certificates.certificate_requests import (
    parse_request,
)
from podling.controlplane.apiserver.strategies.validation.rules import value_at
from podling.controlplane.apiserver.watch_cache.cached_objects import CachedObjects
from podling.controlplane.apiserver.watch_cache.watch_cache import WatchCache
from podling.kube import kinds
from podling.kube.objects import errors, meta

ADMIN_ACCESS = "resource.kubernetes.io/admin-access"
"""A label of namespaces."""


class NodeRestriction:
    """What the agent of a node may write, and which tokens and certificates it may request."""

    applies_to = None

    def __init__(self, access: AccessControl, cache: WatchCache, catalogue: Catalogue) -> None:
        self._access = access
        self._objects = CachedObjects(cache, catalogue)

    async def mutate(self, admission: Admission) -> None:
        """Refuses; looks at what the node has sent, before other plug-ins add to it."""
        if users.NODES in admission.user.groups:
            await self._access.settle(admission.user, lambda: self._check(admission))

    async def validate(self, admission: Admission) -> None:
        """Nothing is left to check."""

    def _check(self, admission: Admission) -> None:
        node_restriction.check(admission, self._objects)
        pod_credentials.check(admission, self._objects, self._access.authorizer)


class EscalationPrevention:
    """Writing a role or binding requires holding what it grants, or `escalate` or `bind`."""

    applies_to = (kinds.ROLE, kinds.CLUSTER_ROLE, kinds.ROLE_BINDING, kinds.CLUSTER_ROLE_BINDING)

    def __init__(self, access: AccessControl) -> None:
        self._access = access
        self._check = EscalationCheck(access.index, access.authorizer)

    async def mutate(self, admission: Admission) -> None:
        """The final state counts."""

    async def validate(self, admission: Admission) -> None:
        if admission.operation == DELETE:
            return
        assert admission.obj is not None
        user, obj, old = admission.user, admission.obj, admission.old
        if admission.kind in (kinds.ROLE, kinds.CLUSTER_ROLE):
            await self._access.settle(user, lambda: self._check.check_role(user, obj, old))
        else:
            await self._access.settle(user, lambda: self._check.check_binding(user, obj, old))


class SignerPermissions:
    """Approving, signing and attesting require that permission on the signer."""

    applies_to = None

    def __init__(self, access: AccessControl) -> None:
        self._access = access

    async def mutate(self, admission: Admission) -> None:
        """The final state counts."""

    async def validate(self, admission: Admission) -> None:
        if admission.kind.group == kinds.CERTIFICATE_SIGNING_REQUEST.group:
            await self._access.settle(admission.user, lambda: self._check(admission))

    def _check(self, admission: Admission) -> None:
        if admission.obj is None:
            return
        message = signer_permissions.refusal(
            admission.kind,
            admission.subresource,
            admission.user,
            admission.obj,
            admission.old,
            self._access.authorizer,
        ) or _subject_refusal(admission)
        if message:
            raise errors.Forbidden(kind=admission.kind, name=admission.name, message=message)


def _subject_refusal(admission: Admission) -> str:
    if admission.kind != kinds.CERTIFICATE_SIGNING_REQUEST or admission.operation != CREATE:
        return ""
    assert admission.obj is not None
    spec = admission.obj["spec"]
    subject = parse_request(spec["request"]).subject
    named = subject.get_attributes_for_oid(NameOID.ORGANIZATION_NAME)
    organizations = [str(attribute.value) for attribute in named]
    return signer_permissions.subject_refusal(spec["signerName"], organizations)


class DeviceAdminAccess:
    """Only claims in a namespace with the label ADMIN_ACCESS reach devices that others use."""

    applies_to = (kinds.RESOURCE_CLAIM, kinds.RESOURCE_CLAIM_TEMPLATE)

    def __init__(self, namespaces: Existing) -> None:
        self._namespaces = namespaces

    async def mutate(self, admission: Admission) -> None:
        """It changes nothing."""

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
