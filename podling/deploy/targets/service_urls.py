"""Lists the URLs of a deployed project's services that have no domain."""

from collections.abc import Callable
from typing import Final

from podling.cluster.project_api import Entrance
from podling.deploy import addresses
from podling.deploy.model import Project, Service
from podling.deploy.targets.connection import Connection, LocalSite
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects import annotation_values, meta
from podling.kube.objects.errors import Forbidden
from podling.kube.objects.meta import Object
from podling.launcher import host_ports

HOST_PORT_SECONDS: Final = 3.0


class ServiceUrls:
    """Finds the cluster IPs, host ports and `*.localhost` names at which a project's services
    answer.

    Methods raise ApiError and TransportError.
    """

    def __init__(self, client: Client, connection: Connection, say: Callable[[str], None]) -> None:
        self._client = client
        self._connection = connection
        self._say = say

    async def lines(self, project: Project, entrance: Entrance) -> list[str]:
        services = (await self._client.list(kinds.SERVICE, project.name)).items
        stored = {meta.name(each): each for each in services}
        lines = []
        public = {each.service for each in project.domains}
        for service in (each for each in project.services if each.name not in public):
            if any(it.is_published for it in service.ports) and (live := stored.get(service.name)):
                lines += [*self._direct(service, live), *await self._on_host(service, live)]
        return lines + (await self._named(project) if entrance.http else [])

    def _direct(self, service: Service, stored: Object) -> list[str]:
        lines = []
        for port in (each for each in service.ports if each.is_published):
            if found := self._connection.from_shell(stored["spec"]["clusterIP"], *port[:2]):
                scheme = "http" if port == addresses.http_port(service) else port.protocol
                lines.append(f"{service.name}: {scheme.lower()}://{found[0]}:{found[1]}")
        return lines

    async def _on_host(self, service: Service, stored: Object) -> list[str]:
        """Return the URLs of a service's host ports, and print a warning for each that is not
        served.

        A restricted account (project user) may not ask the nodes which ports they serve. It gets no
        URLs, but only warnings about the ports that admission has refused.
        """
        if not service.host_ports:
            return []
        try:
            await self._client.list(kinds.NODE)
        except Forbidden:
            admitted = {each.port for each in annotation_values.host_ports(stored)}
            for number in sorted({each.number for each in service.host_ports} - admitted):
                self._warn(service, number, "that port is below 1024, or another project has it")
            return []
        problems = await host_ports.host_port_problems(self._client, stored, HOST_PORT_SECONDS)
        for number, problem in problems.items():
            self._warn(service, number, problem)
        lines, http = [], addresses.http_port(service)
        for address, number, port, protocol in service.host_ports:
            scheme = "http" if http and http[:2] == (port, protocol) else protocol.lower()
            host = "localhost" if address in ("127.0.0.1", "0.0.0.0") else address
            line = f"{service.name}: {scheme}://{host}:{number}{self._connection.where}"
            if number not in problems:
                lines.append(line)
        return lines

    def _warn(self, service: Service, number: int, problem: str) -> None:
        self._say(f"warning: {service.name} does not answer at localhost:{number}: {problem}")

    async def _named(self, project: Project) -> list[str]:
        try:
            ingresses = (await self._client.list(kinds.INGRESS)).items
        except Forbidden:  # Admission has already checked a project user's hosts.
            ingresses = (await self._client.list(kinds.INGRESS, project.name)).items
        taken = {
            rule.get("host")
            for each in ingresses
            if meta.namespace(each) != project.name
            for rule in each["spec"].get("rules") or ()
        }
        hosts = {name: host for name, host in addresses.hosts(project).items() if host not in taken}
        if hosts and self._connection.where and not await self._may_forward(project.name):
            self._say(
                "note: this kubeconfig may not forward ports. An administrator allows that by "
                f"making it again, with: podling kubeconfig --project {project.name} --user NAME"
            )
        sites = (
            LocalSite(hosts[each.name], project.name, each.name, port.number)
            for each in project.services
            if each.name in hosts and (port := addresses.http_port(each))
        )
        return [f"{each.service}: {self._connection.site(each)}" for each in sites]

    async def _may_forward(self, project: str) -> bool:
        wanted = {"verb": "create", "resource": "pods", "subresource": "portforward"}
        review = {"spec": {"resourceAttributes": wanted | {"namespace": project}}}
        answer = await self._client.create(kinds.SELF_SUBJECT_ACCESS_REVIEW, review)
        return bool(answer["status"]["allowed"])
