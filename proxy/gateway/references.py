"""Follows references to Services, Secrets and ConfigMaps, as far as ReferenceGrants allow. Pure."""

from collections.abc import Callable, Iterable, Mapping

from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.proxy.gateway import api
from podling.proxy.gateway.api import Condition, Id
from podling.proxy.http_core import certificates
from podling.proxy.http_core.table import Certificate
from podling.proxy.routes import tls_secrets

Lookup = Callable[[Kind, str], Object | None]
"""Returns the Service, Namespace, Secret or ConfigMap with a key, or None."""
ByNamespace = Mapping[Id, Mapping[str, Object]]
"""The ReferenceGrants and BackendTLSPolicies, by their kind and namespace, and then their key."""

CA_KEY = "ca.crt"


class Unresolved(Exception):
    """A reference that cannot be used."""

    def __init__(self, reason: str, message: str) -> None:
        super().__init__(message)
        self.condition = Condition(api.RESOLVED_REFS, False, reason, message)


class References:
    """Looks up objects, and records in `reads` what the result of a computation depends on."""

    def __init__(self, lookup: Lookup, by_namespace: ByNamespace) -> None:
        self._lookup = lookup
        self._by_namespace = by_namespace
        self.reads: set[Id] = set()
        """Each kind with the key that was read, or with the namespace that was listed."""

    def get(self, kind: Kind, key: str) -> Object | None:
        self.reads.add((kind.kind, key))
        return self._lookup(kind, key)

    def within(self, kind: str, namespace: str) -> Iterable[Object]:
        self.reads.add((kind, namespace))
        return self._by_namespace.get((kind, namespace), {}).values()

    def follow(self, source: Object, ref: Object, kind: Kind, reasons: tuple[str, str]) -> Object:
        """Return the object that `source` refers to. Raises Unresolved.

        `reasons` are those for a reference to another kind, and for an object that is missing.
        """
        named = ".".join(filter(None, (ref.get("kind") or kind.kind, ref.get("group"))))
        if named != kind.kind:
            raise Unresolved(reasons[0], f"The kind {named} is not supported; use {kind.kind}.")
        namespace = ref.get("namespace") or meta.namespace(source)
        key = meta.join_key(namespace, ref["name"])
        if namespace != meta.namespace(source) and not any(
            _permits(grant["spec"], source, kind, ref["name"])
            for grant in self.within(api.REFERENCE_GRANT, namespace)
        ):
            message = f"No ReferenceGrant permits the reference to the {kind.kind} {key}."
            raise Unresolved("RefNotPermitted", message)
        found = self.get(kind, key)
        if found is None:
            raise Unresolved(reasons[1], f"The {kind.kind} {key} does not exist.")
        return found

    def certificate(self, source: Object, ref: Object, reason: str) -> Certificate:
        """Return the certificate and key of a TLS Secret. Raises Unresolved."""
        secret = self.follow(source, ref, kinds.SECRET, (reason, reason))
        try:
            return tls_secrets.certificate(secret)
        except ValueError as error:
            message = f"The Secret {meta.key(secret)} cannot be used: {error}."
            raise Unresolved(reason, message) from None

    def authorities(
        self, source: Object, refs: Iterable[Object], wrong_kind: str
    ) -> tuple[bytes, Condition]:
        """Return the valid CA bundles of these ConfigMaps as one, and ResolvedRefs."""
        bundles, resolved = [], api.holds(api.RESOLVED_REFS)
        for ref in refs:
            try:
                bundles.append(self._bundle(source, ref, wrong_kind))
            except Unresolved as error:
                resolved = error.condition
        return b"\n".join(bundles), resolved

    def _bundle(self, source: Object, ref: Object, wrong_kind: str) -> bytes:
        reason = "InvalidCACertificateRef"
        config_map = self.follow(source, ref, kinds.CONFIG_MAP, (wrong_kind, reason))
        bundle: bytes = (config_map.get("data") or {}).get(CA_KEY, "").encode()
        try:
            certificates.check_authorities(bundle)
        except ValueError as error:
            message = f"{CA_KEY} of the ConfigMap {meta.key(config_map)} cannot be used: {error}."
            raise Unresolved(reason, message) from None
        return bundle


def _permits(grant: Object, source: Object, kind: Kind, name: str) -> bool:
    origin = (api.GROUP, source["kind"], meta.namespace(source))
    return any(
        (one.get("group"), one.get("kind"), one.get("namespace")) == origin
        for one in grant.get("from") or ()
    ) and any(
        not one.get("group") and one.get("kind") == kind.kind and one.get("name") in (None, name)
        for one in grant.get("to") or ()
    )
