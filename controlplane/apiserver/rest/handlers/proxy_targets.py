"""Where a request for `/proxy` goes: upstream's rules for names, ports and paths. Pure.

The name may say more than the object's: `NAME`, `NAME:PORT` or `SCHEME:NAME:PORT`, where the port
may be empty.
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
    """What the name in the path says."""

    name: str
    scheme: str = ""
    port: str = ""
    """A number, or the name of a service's port."""


@dataclass(frozen=True, slots=True)
class Target:
    """A server behind the API server."""

    scheme: str
    host: str
    port: int
    is_node_agent: bool = False
    """It knows this server by its certificate, and this server it by the cluster's authority."""
    pod: str = ""
    """The pod that a Service's endpoint refers to."""

    @property
    def url(self) -> str:
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{self.scheme}://{host}:{self.port}"


def parse_name(text: str) -> ProxyName:
    """Raises errors.BadRequest."""
    match text.split(":"):
        case [name] if name:
            return ProxyName(name)
        case [name, port] if name:
            return ProxyName(name, port=port)
        case [scheme, name, port] if name and scheme in ("", *SCHEMES):
            return ProxyName(name, scheme, port)
    raise errors.BadRequest(f"invalid request {text!r}: wanted NAME, NAME:PORT or SCHEME:NAME:PORT")


def raw_tail(path: str, route: Route) -> str:
    """What follows `/proxy` in a path, percent-encoded as it came; empty without a slash."""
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
    """The first port that a container names, unless the request names one."""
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
    """The node's agent, unless the request names another port."""
    agent = logs.node_address(node)
    if wanted.port in ("", str(agent.port)):
        return Target("https", agent.host, agent.port, is_node_agent=True)
    return Target(wanted.scheme or "http", agent.host, _number(wanted.port))


def of_service(service: Object, slices: Iterable[Object], wanted: ProxyName) -> list[Target]:
    """Its ready endpoints. Raises errors.ServiceUnavailable if there is none."""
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
        raise errors.BadRequest(f"{port!r} is no port number")
    return int(port)
