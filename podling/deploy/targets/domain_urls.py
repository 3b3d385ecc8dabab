"""Lists the URLs of a project's domains, and warns about anything that keeps them from working."""

import asyncio
import contextlib
from collections.abc import Callable, Sequence
from typing import Final

from podling.cluster.project_api import Entrance
from podling.deploy import domains
from podling.deploy.model import Domain, Project
from podling.deploy.rollouts.project_objects import look
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects import acme, meta
from podling.traffic.ports import low_ports

CERTIFICATE_SECONDS: Final = 60.0
POLL_SECONDS: Final = 0.3


class DomainUrls:
    """Waits for the certificates of a deployed project's domains, and returns their URLs.

    Methods raise ApiError and TransportError.
    """

    def __init__(self, client: Client, entrance: Entrance, say: Callable[[str], None]) -> None:
        self._client = client
        self._entrance = entrance
        self._say = say

    async def lines(self, project: Project) -> list[str]:
        lacking = await self._without_certificates(project) if project.domains else {}
        for problem in dict.fromkeys(lacking.values()):
            self._say(f"warning: {problem}")
        for note in self._notes(project.domains):
            self._say(f"note: {note}")
        lines = []
        for domain in project.domains:
            remark = " (once it has its certificate)" if domain.name in lacking else ""
            lines.append(f"{domain.service}: {self._url(domain)}{remark}")
        return lines

    def _url(self, domain: Domain) -> str:
        entrance = self._entrance
        if not domain.tls:
            return f"https://{domain.name}, if your proxy leads it to port {entrance.http or 80}"
        if entrance.https in (0, 443):
            return f"https://{domain.name}"
        return f"https://{domain.name}:{entrance.https}"

    def _notes(self, served: Sequence[Domain]) -> list[str]:
        entrance = self._entrance
        if not (entrance.https and any(each.tls for each in served)):
            return []
        if not entrance.is_public:
            return [
                "this cluster answers only at its own machine's localhost. For a public site, "
                "create one with: podling up --advertise ADDRESS"
            ]
        if entrance.https == 443:
            return []
        return [
            "the cluster's user may not open ports 80 and 443. On each machine, run "
            f"`{low_ports.ALLOW_WEB_PORTS}`, and then `podling down` and `podling up`"
        ]

    async def _without_certificates(self, project: Project) -> dict[str, str]:
        """Wait until each domain has its certificate or an error, and return the
        errors by domain.
        """
        ordered = {it.name: it.tls.secret for it in project.domains if it.tls and it.tls.is_acme}
        waiting, problems, is_said = set(ordered), {}, False
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(CERTIFICATE_SECONDS):
                while waiting:
                    live = await look(self._client, project.name, (kinds.INGRESS, kinds.SECRET))
                    stored = set(map(meta.name, live.all(kinds.SECRET)))
                    ingresses = domains.among(live.all(kinds.INGRESS))
                    for name in sorted(waiting):
                        notes = meta.annotations(ingresses.get(name, {}))
                        problem = " ".join(notes.get(acme.PROBLEM, "").split())
                        if ordered[name] in stored or problem:
                            waiting.remove(name)
                        if problem and ordered[name] in stored:
                            self._say(f"warning: {problem}")
                        elif problem:
                            problems[name] = problem
                    if waiting and not is_said:
                        self._say(f"waiting for the certificate of {', '.join(sorted(waiting))}")
                        is_said = True
                    await asyncio.sleep(POLL_SECONDS if waiting else 0)
        late = (
            "has no certificate yet; the cluster keeps trying, and `podling status` will say more"
        )
        return problems | {name: f"{name} {late}" for name in sorted(waiting)}
