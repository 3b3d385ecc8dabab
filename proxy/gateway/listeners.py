"""Validates the listeners of a Gateway or ListenerSet, and resolves their TLS settings. Pure."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from podling.kube import kinds
from podling.kube.objects import label_selectors, meta
from podling.kube.objects.meta import Object
from podling.proxy.gateway import api
from podling.proxy.gateway.api import Condition
from podling.proxy.gateway.references import References, Unresolved
from podling.proxy.http_core.table import Certificate, ClientVerification

PROTOCOLS = ("HTTP", "HTTPS")
CONFLICTED = "Conflicted"
_NO_CONFLICTS = Condition(CONFLICTED, False, "NoConflicts")


@dataclass(slots=True, eq=False)
class GatewayListener:
    """One listener of `owner`, which is a Gateway or a ListenerSet."""

    owner: Object
    name: str
    port: int
    protocol: str
    hostname: str
    allowed_namespaces: Object
    kinds: tuple[str, ...] = ()
    """The kinds of routes that may attach."""
    certificates: tuple[Certificate, ...] = ()
    client_verification: ClientVerification | None = None
    accepted: Condition = field(default=api.holds(api.ACCEPTED))
    resolved: Condition = field(default=api.holds(api.RESOLVED_REFS))
    conflicted: Condition = _NO_CONFLICTS

    @property
    def is_valid(self) -> bool:
        """Whether it can be served."""
        return bool(self.accepted.status and (self.protocol == "HTTP" or self.certificates))

    def refuse(self, reason: str, message: str) -> None:
        self.accepted = Condition(api.ACCEPTED, False, reason, message)


def admits(
    allowed: Object, default: str, owner: Object, namespace: str, references: References
) -> bool:
    """Whether the `namespaces` of an owner's allowedRoutes or allowedListeners include one."""
    origin = allowed.get("from") or default
    if origin == "Selector":
        found = references.get(kinds.NAMESPACE, namespace)
        selector = label_selectors.readable(allowed.get("selector"))
        return found is not None and selector.matches(meta.labels(found))
    return origin == "All" or (origin == "Same" and namespace == meta.namespace(owner))


def read(
    owner: Object, gateway: Object, earlier: Sequence[GatewayListener], references: References
) -> list[GatewayListener]:
    """Return the listeners of `owner`. They lose every conflict with an `earlier` one."""
    found = [_read(one, owner, gateway, references) for one in owner["spec"]["listeners"]]
    # Within one object, no listener has precedence, so both sides of a conflict are refused.
    rivals = [
        one for one in (*earlier, *found) if one.protocol in PROTOCOLS and not one.conflicted.status
    ]
    for listener in found:
        for rival in rivals:
            if rival is not listener and (reason := _conflict(listener, rival)):
                message = f"It conflicts with another listener on port {rival.port}."
                listener.conflicted = Condition(CONFLICTED, True, reason, message)
                listener.refuse(reason, message)
    return found


def _conflict(listener: GatewayListener, rival: GatewayListener) -> str:
    if listener.port != rival.port or listener.protocol == "UDP":
        return ""
    if listener.protocol != rival.protocol:
        return "ProtocolConflict"
    return "HostnameConflict" if listener.hostname == rival.hostname else ""


def _read(spec: Object, owner: Object, gateway: Object, references: References) -> GatewayListener:
    allowed = spec.get("allowedRoutes") or {}
    listener = GatewayListener(
        owner,
        spec["name"],
        int(spec["port"]),
        spec["protocol"],
        spec.get("hostname") or "",
        allowed.get("namespaces") or {},
    )
    _read_kinds(listener, allowed.get("kinds") or ())
    if listener.protocol not in PROTOCOLS:
        listener.refuse("UnsupportedProtocol", "Only HTTP and HTTPS are supported.")
    elif listener.protocol == "HTTPS":
        _read_certificates(listener, spec.get("tls") or {}, references)
        _read_client_verification(listener, gateway, references)
    return listener


def _read_kinds(listener: GatewayListener, asked: Sequence[Object]) -> None:
    possible = api.ROUTES if listener.protocol in PROTOCOLS else ()
    names = [
        one["kind"] if one.get("group", api.GROUP) == api.GROUP else f"{one['kind']}.{one['group']}"
        for one in asked
    ]
    listener.kinds = tuple(kind for kind in possible if kind in names or not names)
    if others := [name for name in names if name not in possible]:
        message = f"This listener does not support {', '.join(others)}."
        listener.resolved = Condition(api.RESOLVED_REFS, False, "InvalidRouteKinds", message)


def _read_certificates(listener: GatewayListener, tls: Object, references: References) -> None:
    reason = "InvalidCertificateRef"
    if tls.get("mode", "Terminate") != "Terminate":
        listener.refuse("UnsupportedValue", "An HTTPS listener must terminate TLS.")
        return
    if tls.get("options"):
        listener.accepted = api.holds(api.ACCEPTED, "tls.options have no effect.")
    if not tls.get("certificateRefs"):
        listener.resolved = Unresolved(reason, "tls.certificateRefs is empty.").condition
    for ref in tls.get("certificateRefs") or ():
        try:
            listener.certificates += (references.certificate(listener.owner, ref, reason),)
        except Unresolved as error:
            listener.resolved = error.condition


def _read_client_verification(
    listener: GatewayListener, gateway: Object, references: References
) -> None:
    frontend = (gateway["spec"].get("tls") or {}).get("frontend") or {}
    own = (one["tls"] for one in frontend.get("perPort") or () if one["port"] == listener.port)
    validation = next(own, frontend.get("default") or {}).get("validation")
    if validation is None:
        return
    refs = validation.get("caCertificateRefs") or ()
    authorities, resolved = references.authorities(gateway, refs, "InvalidCACertificateKind")
    if not resolved.status:
        listener.resolved = resolved
    if authorities:
        optional = validation.get("mode") == "AllowInsecureFallback"
        listener.client_verification = ClientVerification(authorities, optional)
    else:
        listener.refuse("NoValidCACertificate", resolved.message)
