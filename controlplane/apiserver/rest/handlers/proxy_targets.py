"""Finds the backend of a `/proxy` request, by upstream's rules for names and ports. Pure.

The name in the URL is `NAME`, `NAME:PORT` or `SCHEME:NAME:PORT`, where the port may be empty.
"""

from collections.abc import Iterable
from dataclasses import dataclass

from podling.controlplane.apiserver.request.routes import Route
from podling.controlplane.apiserver.rest.handlers import logs
from podling.kube.objects import errors, meta
from podling.kube.objects.meta import Object

SCHEMES = ("http", "https")


@dataclass(frozen=True, slots=True)
class ProxyName:
    """The object name, scheme and port in a `/proxy` URL."""

    name: str
    scheme: str = ""
    port: str = ""
    """A port number, or the name of a Service port."""


@dataclass(frozen=True, slots=True)
class Target:
    """The address of a proxy backend."""

    scheme: str
    host: str
    port: int
    is_node_agent: bool = False
    """Whether the backend is a kubelet, which is reached with mutual TLS and the cluster's CA."""
    pod: str = ""
    """The pod that a Service's endpoint refers to."""

    @property
    def url(self) -> str:
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{self.scheme}://{host}:{self.port}"


def parse_name(text: str) -> ProxyName:
    """Parse `NAME`, `NAME:PORT` or `SCHEME:NAME:PORT`. Raises errors.BadRequest."""
    match text.split(":"):
        case [name] if name:
            return ProxyName(name)
        case [name, port] if name:
            return ProxyName(name, port=port)
        case [scheme, name, port] if name and scheme in ("", *SCHEMES):
            return ProxyName(name, scheme, port)
    raise errors.BadRequest(f"invalid request {text!r}: wanted NAME, NAME:PORT or SCHEME:NAME:PORT")


def raw_tail(path: str, route: Route) -> str:
    """Return the still percent-encoded path after `/proxy`, or "" if no slash follows it."""
    segments = 7 if route.namespace else 5  # /api/v1/namespaces/N/pods/NAME/proxy
    at = 0
    for _ in range(segments):
        while path[at] == "/":
            at += 1
        at = path.find("/", at)
        if at < 0:
            return ""
    return path[at:]


def of_pod(pod: Object, wanted: ProxyName) -> Target:
    """Return a pod as a backend, on the requested port or else its first container port."""
    address = (pod.get("status") or {}).get("podIP")
    if not address:
        raise errors.BadRequest(f"pod {wanted.name} has no address yet")
    scheme = wanted.scheme or "http"
    named = [
        port["containerPort"]
        for container in pod["spec"].get("containers") or ()
        for port in container.get("ports") or ()
    ]
    default = named[0] if named else _default_port(scheme)
    return Target(scheme, address, _number(wanted.port) if wanted.port else default)


def of_node(node: Object, wanted: ProxyName) -> Target:
    """Return a node as a backend: its kubelet, unless the request names another port."""
    agent = logs.node_address(node)
    if wanted.port in ("", str(agent.port)):
        return Target("https", agent.host, agent.port, is_node_agent=True)
    return Target(wanted.scheme or "http", agent.host, _number(wanted.port))


def of_service(service: Object, slices: Iterable[Object], wanted: ProxyName) -> list[Target]:
    """Return the ready endpoints of a Service. Raises errors.ServiceUnavailable if it has none."""
    name = wanted.port
    if name.isdecimal():
        ports = service["spec"].get("ports") or ()
        found = [port for port in ports if port["port"] == int(name)]
        if not found:
            text = f"no service port {name} found for service {meta.name(service)!r}"
            raise errors.ServiceUnavailable(text)
        name = found[0].get("name") or ""
    targets = [
        Target(
            wanted.scheme or "http",
            endpoint["addresses"][0],
            port["port"],
            pod=(endpoint.get("targetRef") or {}).get("name", ""),
        )
        for each in slices
        for port in each.get("ports") or ()
        if (port.get("name") or "") == name and port.get("port")
        for endpoint in each.get("endpoints") or ()
        if (endpoint.get("conditions") or {}).get("ready") is not False
    ]
    if not targets:
        text = f'no endpoints available for service "{meta.name(service)}"'
        raise errors.ServiceUnavailable(text)
    return targets


def _default_port(scheme: str) -> int:
    return 443 if scheme == "https" else 80


def _number(port: str) -> int:
    if not port.isdecimal() or not 0 < int(port) < 65536:
        raise errors.BadRequest(f"{port!r} is not a port number")
    return int(port)
