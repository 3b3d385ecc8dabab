"""Makes the Service, Ingresses and NetworkPolicy of each of a project's services. Pure."""

import re
from collections.abc import Iterator, Sequence

from podling.deploy import checks, domains, model
from podling.deploy.model import Port, Project, Service
from podling.deploy.own_objects import INSTANCE, NAME, own, present
from podling.kube import kinds
from podling.kube.objects import service_annotations as notes
from podling.kube.objects.meta import Object
from podling.kube.objects.project_labels import ONE_OFF

DEBUGGERS = frozenset({2345, 5005, 5678, 9003, 9229, 35729})
"""The ports of debuggers and of live reloading, which are ranked last as a service's main port."""
POSTGRES_PORT = 5432
_OWN_INGRESS = {
    "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "kube-system"}},
    "podSelector": {"matchLabels": {NAME: "podling-ingress"}},
}
_POSTGRES_IMAGE = re.compile(r"(.*/)?postgres([:@][^/]*)?")
_MAY_MOVE_PORT = re.compile(r"-[pDh]|(-c|--)?(port|config.file|listen.addresses)=")


def http_port(service: Service) -> Port | None:
    """Return the first published port that probably speaks HTTP."""
    published = (each for each in _tcp_ports(service) if each.is_published)
    return next((each for each in published if each.number not in checks.NOT_HTTP), None)


def _tcp_ports(service: Service) -> list[Port]:
    ports = [each for each in service.ports if each.protocol == "TCP"]
    return sorted(
        ports, key=lambda each: bool(service.build or service.built) and each.number in DEBUGGERS
    )


def main_port(service: Service) -> Port | None:
    return http_port(service) or next(iter(_tcp_ports(service)), None)


def awaited_port(project: Project, service: Service) -> int:
    """Return the port for the TCP readiness probe of a service without a healthcheck, or 0 if none
    is known.
    """
    if port := main_port(service):
        return port.number
    # Compose files rarely name a database's port. This one opens only after the initialization.
    return POSTGRES_PORT if _is_postgres_at_usual_port(project, service) else 0


def _is_postgres_at_usual_port(project: Project, service: Service) -> bool:
    if service.entrypoint or not _POSTGRES_IMAGE.fullmatch(service.image):
        return False
    first = service.command[0] if service.command else "postgres"
    return (
        (first == "postgres" or first.startswith("-"))
        and not any(map(_MAY_MOVE_PORT.match, service.command))
        and "PGPORT" not in project.settings.values(service.name)
    )


def servers(services: Sequence[Service]) -> list[str]:
    """Return the names of the long-running services that publish an HTTP port."""
    lasting = (each for each in services if not (each.is_job or each.schedule))
    return [each.name for each in lasting if http_port(each)]


def hosts(project: Project) -> dict[str, str]:
    """Return the `*.localhost` host name of each HTTP service that has no domain of its own."""
    names = [
        each.name
        for each in project.services
        if (port := http_port(each)) and not port.is_local and not (each.is_job or each.schedule)
    ]
    with_domain = {each.service for each in project.domains}
    found = {}
    for name in names:
        if name not in with_domain:
            prefix = "" if name == "web" or len(names) == 1 else f"{name}."
            found[name] = f"{prefix}{project.name}.localhost"
    return found


def first_host(project: Project, service: str) -> str:
    public = (each.name for each in project.domains if each.service == service)
    return next(public, hosts(project).get(service, ""))


def aliases(service: Service) -> list[str]:
    return sorted({each.lower() for each in service.aliases} - {service.name, ""})


def objects(project: Project, service: Service) -> Iterator[Object]:
    """Yield a service's NetworkPolicy and, if it is long-running, its Service and Ingresses."""
    selector = {NAME: service.name, INSTANCE: project.name}
    yield _policy(project, service, selector)
    if service.is_job or service.schedule:
        return
    ports = [
        {"name": f"{protocol.lower()}-{number}", "port": number, "protocol": protocol}
        for number, protocol, *_ in service.ports
    ]
    # A proxy such as nginx resolves a name only once, so it needs a cluster IP that outlasts the
    # pods. The clients of a database resolve it again, so a headless Service is enough for them.
    if not ports and service.aliases and not model.is_database(service, ""):
        ports = [{**notes.PLACEHOLDER_PORT}]
    address: Object = {"ports": ports} if ports else {"clusterIP": "None"}
    made = own(kinds.SERVICE, project.name, service.name, spec={"selector": selector, **address})
    on_host = ["{}:{}:{}/{}".format(*each) for each in service.host_ports]
    wanted = {
        notes.ALL_PORTS: "true" if ports and service.aliases else "",
        notes.ALIASES: ",".join(aliases(service)),
        notes.HOST_PORTS: ",".join(dict.fromkeys(on_host)),
    }
    made["metadata"] |= present(annotations=present(**wanted))
    yield made
    if host := hosts(project).get(service.name):
        yield own(kinds.INGRESS, project.name, service.name, spec={"rules": [_rule(host, service)]})
    for domain in (each for each in project.domains if each.service == service.name):
        yield domains.ingress(project.name, domain, _rule(domain.name, service))


def _rule(host: str, service: Service) -> Object:
    port = http_port(service)
    assert port is not None
    backend = {"service": {"name": service.name, "port": {"number": port.number}}}
    return {
        "host": host,
        "http": {"paths": [{"path": "/", "pathType": "Prefix", "backend": backend}]},
    }


def _policy(project: Project, service: Service, selector: Object) -> Object:
    """Return the NetworkPolicy of a service.

    It admits the pods of the namespace, except those of services that share no Compose network with
    it. Everything else is admitted only at published ports.
    """
    apart = [it.name for it in project.services if not {*it.networks} & {*service.networks}]
    excluded = [
        {"key": it, "operator": "NotIn", "values": apart} for it in (NAME, ONE_OFF) if apart
    ]
    rules: list[Object] = [{"from": [{"podSelector": present(matchExpressions=excluded)}]}]
    rules += _published_rules(project, service)
    spec: Object = {
        "podSelector": {"matchLabels": selector},
        "policyTypes": ["Ingress"],
        "ingress": rules,
    }
    if service.is_internal:
        names = [{"port": 53, "protocol": each} for each in ("UDP", "TCP")]
        egress = [{"to": [{"podSelector": {}}]}, {"ports": names}]
        spec |= {"policyTypes": ["Ingress", "Egress"], "egress": egress}
    made = own(kinds.NETWORK_POLICY, project.name, f"{service.name}-default", spec=spec)
    made["metadata"]["annotations"] = {notes.FALLBACK: "true"}
    return made


def _published_rules(project: Project, service: Service) -> Iterator[Object]:
    """Yield the NetworkPolicy's ingress rules for a service's published ports.

    A port that is published only at 127.0.0.1 is open only to the cluster's Ingress controller.
    """
    public = {it[2:] for it in service.host_ports if not it.address.startswith("127.")}
    has_domain = any(each.service == service.name for each in project.domains)
    if has_domain and (port := http_port(service)):
        public.add(port[:2])
    published = [each for each in service.ports if each.is_published]
    closed = [each for each in published if each.is_local and each[:2] not in public]
    if open_ports := [each for each in published if each not in closed]:
        yield {"ports": _policy_ports(open_ports)}
    if closed:
        yield {"from": [_OWN_INGRESS], "ports": _policy_ports(closed)}


def _policy_ports(ports: Sequence[Port]) -> list[Object]:
    return [{"port": each.number, "protocol": each.protocol} for each in ports]
