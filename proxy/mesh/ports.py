"""Tells which ports of a Service carry HTTP. Pure."""

from podling.kube.objects.meta import Object
from podling.proxy.mesh.settings import Settings
from podling.proxy.services import routing_table
from podling.proxy.services.routing_table import ServicePort

_NAMES = frozenset({"http", "http2", "h2c", "grpc"})
_APP_PROTOCOLS = _NAMES | {"kubernetes.io/h2c", "kubernetes.io/ws"}
_NUMBERS = (80, 8080)


def tcp_ports(service: Object) -> list[ServicePort]:
    """Return the TCP ports that the service proxy serves; a headless Service has none."""
    return [port for port in routing_table.read_service(service).ports if port.protocol == "TCP"]


def http_ports(service: Object, settings: Settings) -> list[str]:
    """Return the names of the HTTP ports. Any doubt counts against HTTP, which would break them."""
    declared = {
        port.get("name") or "": port.get("appProtocol")
        for port in service["spec"].get("ports") or ()
    }
    return [
        port.name
        for port in tcp_ports(service)
        if _is_http(port, declared[port.name], settings.http_ports)
    ]


def _is_http(port: ServicePort, app_protocol: str | None, listed: tuple[str, ...] | None) -> bool:
    if listed is not None:
        return port.name in listed or str(port.port) in listed
    if app_protocol:
        return app_protocol.lower() in _APP_PROTOCOLS
    first = port.name.partition("-")[0]
    return first in _NAMES or (port.port in _NUMBERS and first != "tcp")
