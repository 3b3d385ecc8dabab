"""Resolves the backendRefs of a route to Service ports, with their BackendTLSPolicies. Pure."""

from typing import NamedTuple

from podling.kube import kinds
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.proxy.gateway import api
from podling.proxy.gateway.api import Condition
from podling.proxy.gateway.references import References, Unresolved
from podling.proxy.http_core.table import Backend, BackendTls, Certificate, ServicePort


class Verdict(NamedTuple):
    """The conditions of a BackendTLSPolicy, and its effect if it is accepted."""

    conditions: tuple[Condition, ...]
    tls: BackendTls | None


class RouteBackends:
    """The backends of one route. `client_certificate` is presented to those that use TLS."""

    def __init__(
        self, route: Object, references: References, client_certificate: Certificate | None = None
    ) -> None:
        self._route = route
        self._references = references
        self._client_certificate = client_certificate
        self.policies: dict[str, tuple[Condition, ...]] = {}
        """The conditions of each policy that targets one of the backends, by its key."""

    def resolve(self, ref: Object) -> Backend:
        """Return the backend for a reference, without its weight or filters. Raises Unresolved."""
        reasons = ("InvalidKind", "BackendNotFound")
        service = self._references.follow(self._route, ref, kinds.SERVICE, reasons)
        key, number = meta.key(service), ref.get("port")
        if service["spec"].get("type") == "ExternalName":
            raise Unresolved("InvalidKind", f"The Service {key} is of the type ExternalName.")
        ports = [one for one in service["spec"].get("ports") or () if one["port"] == number]
        if not ports:
            raise Unresolved("BackendNotFound", f"The Service {key} has no port {number}.")
        port = next((one for one in ports if one.get("protocol", "TCP") == "TCP"), None)
        if port is None:
            raise Unresolved("UnsupportedProtocol", f"Port {number} of {key} does not use TCP.")
        return Backend(ServicePort(key, port["port"]), tls=self._tls(service, port.get("name")))

    def _tls(self, service: Object, port_name: str | None) -> BackendTls | None:
        policies = self._references.within(api.BACKEND_TLS_POLICY, meta.namespace(service))
        winners: dict[str, tuple[str, Verdict]] = {}
        for policy in sorted(policies, key=api.age):
            for section in _sections(policy, meta.name(service)) & {"", port_name or ""}:
                verdict = _judge(policy, self._references)
                winner, _ = winners.setdefault(section, (meta.key(policy), verdict))
                if winner == meta.key(policy):
                    self.policies.setdefault(winner, verdict.conditions)
                else:
                    message = f"The older policy {winner} has the same target."
                    lost = Condition(api.ACCEPTED, False, "Conflicted", message)
                    self.policies[meta.key(policy)] = (lost, *verdict.conditions[1:])
        if not winners:
            return None
        winner, verdict = winners.get(port_name or "") or winners[""]
        if verdict.tls is None:  # Falling back to plain text would defeat the policy.
            raise Unresolved("InvalidBackendTLSPolicy", f"The policy {winner} is not accepted.")
        return verdict.tls._replace(client_certificate=self._client_certificate)


def _sections(policy: Object, service: str) -> set[str]:
    """Return the port names of a Service that a policy targets; an empty one stands for all."""
    return {
        target.get("sectionName") or ""
        for target in policy["spec"].get("targetRefs") or ()
        if not target.get("group")
        and (target.get("kind"), target.get("name")) == ("Service", service)
    }


def _judge(policy: Object, references: References) -> Verdict:
    validation = policy["spec"]["validation"]
    refs, system = validation.get("caCertificateRefs") or (), "wellKnownCACertificates"
    authorities, resolved = references.authorities(policy, refs, "InvalidKind")
    if refs and not authorities:
        refused = Condition(api.ACCEPTED, False, "NoValidCACertificate", resolved.message)
        return Verdict((refused, resolved), None)
    if not refs and validation.get(system) != "System":
        refused = Condition(api.ACCEPTED, False, "Invalid", f"{system} must be System.")
        return Verdict((refused, resolved), None)
    names = (one.get("hostname") or one["uri"] for one in validation.get("subjectAltNames") or ())
    tls = BackendTls(validation["hostname"], authorities=authorities, names=tuple(names))
    note = "The options have no effect." if policy["spec"].get("options") else ""
    return Verdict((api.holds(api.ACCEPTED, note), resolved), tls)
