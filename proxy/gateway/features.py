"""Finds out from the installed CRDs which kinds are served and which features work. Pure."""

from collections.abc import Iterable

from podling.kube.custom import definition, establishment
from podling.kube.kinds import Kind
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.proxy.gateway import api

CRD_NAMES = tuple(f"{plural}.{api.GROUP}" for plural in api.PLURALS.values())

_EXTENDED = {
    api.GATEWAY: """
        AddressEmpty BackendClientCertificate FrontendClientCertificateValidation
        HTTPListenerIsolation HTTPSListenerDetectMisdirectedRequests Infrastructure Port8080
        StaticAddresses
    """,
    api.HTTP_ROUTE: """
        303RedirectStatusCode 307RedirectStatusCode 308RedirectStatusCode BackendProtocolH2C
        BackendProtocolWebSocket BackendRequestHeaderModification BackendTimeout CORS
        DestinationPortMatching HostRewrite MethodMatching NamedRouteRule ParentRefPort
        PathRedirect PathRewrite PortRedirect QueryParamMatching RequestMirror
        RequestMultipleMirrors RequestPercentageMirror RequestTimeout ResponseHeaderModification
        SchemeRedirect
    """,
    api.GRPC_ROUTE: "NamedRouteRule",
    api.BACKEND_TLS_POLICY: "SANValidation",
    api.LISTENER_SET: "",
    api.REFERENCE_GRANT: "",
}
"""The supported features of each kind. A feature's full name begins with the kind."""


def served_kinds(crds: Iterable[Object]) -> frozenset[Kind]:
    """Return the kinds of these CRDs that are established, each in its preferred version."""
    return api.preferred_kinds(
        (crd["spec"]["names"]["plural"], version["name"])
        for crd in crds
        if establishment.is_established(crd)
        for version in definition.versions(crd)
        if version.get("served")
    )


def supported(crds: Iterable[Object]) -> list[str]:
    """Return the `supportedFeatures` of a GatewayClass."""
    found = []
    for crd in crds:
        kind, annotations = crd["spec"]["names"]["kind"], meta.annotations(crd)
        release = annotations.get(f"{api.GROUP}/bundle-version", "")
        if kind == api.GATEWAY_CLASS and release.startswith(("v0.", "v1.0.", "v1.1.")):
            return []  # The field had another type then.
        if kind in _EXTENDED:
            found += [kind + suffix for suffix in ("", *_EXTENDED[kind].split())]
        if kind == api.HTTP_ROUTE and annotations.get(f"{api.GROUP}/channel") == "experimental":
            found.append("HTTPRouteRetry")
    return found
