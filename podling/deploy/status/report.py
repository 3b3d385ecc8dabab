"""The answers below `/podling/v1/projects/NAMESPACE/status`, and the requests for them.

GET (that path)    a Report
GET releases       a Standing, for which no machine is asked
"""

import msgspec

from podling.cluster import project_api
from podling.deploy.model import ProjectError
from podling.deploy.releases.release import Entry
from podling.diagnosis.pod_summary import Tone
from podling.kube.client.client import Client
from podling.kube.objects.errors import NotFound
from podling.kube.objects.project_code import STATUS

RELEASES = "releases"


class Service(msgspec.Struct, frozen=True):
    name: str
    kind: str
    """Deployment, Job or CronJob."""
    tone: Tone
    state: str
    ready: int = 0
    replicas: int = 0
    restarts: int = 0
    nodes: list[str] = []

    @property
    def is_ready(self) -> bool:
        return self.ready >= self.replicas


class Standing(msgspec.Struct, frozen=True):
    """Which release a project should run, and what it does run."""

    release: Entry
    history: list[Entry]
    """Oldest first."""
    services: list[Service]
    differences: list[str]
    """A sentence for each way in which what runs is not the release."""

    @property
    def state(self) -> str:
        lasting = [each for each in self.services if each.kind == "Deployment"]
        wanted = [each for each in lasting if each.replicas]
        state = f"{sum(each.is_ready for each in wanted)} of {len(wanted)} services ready"
        if not wanted:
            state = "scaled to zero" if lasting else "only jobs" if self.services else "down"
        return f"{state}, but not as released" if self.differences else state

    @property
    def tone(self) -> Tone:
        wanted = [each for each in self.services if each.replicas]
        if any(not each.ready for each in wanted):
            return "bad"
        if self.differences or not all(each.is_ready for each in wanted):
            return "warning"
        return "good" if wanted else "idle"


class Domain(msgspec.Struct, frozen=True):
    name: str
    service: str
    issuer: str = ""
    expires: str = ""
    note: str = ""
    """Why there is no certificate, or what is wrong with it."""
    is_problem: bool = False


class Volume(msgspec.Struct, frozen=True):
    name: str
    place: str
    """Its machine, or its node in a cluster of one machine, or `shared`."""
    tone: Tone
    copy: str
    """Where its copy and its standbys are, and how recent."""
    notes: list[str]
    last_backup: str
    last_project_backup: str


class SetAside(msgspec.Struct, frozen=True):
    """A former volume of a claim, which `podling volume undelete` can bring back."""

    name: str
    volume: str
    until: str


class Finding(msgspec.Struct, frozen=True):
    """It has the fields of a finding of `podling status`."""

    cause: str
    kind: str
    namespace: str
    name: str
    summary: str
    evidence: list[str]
    remedy: str
    outage: bool


class Report(msgspec.Struct, frozen=True):
    standing: Standing
    findings: list[Finding]
    domains: list[Domain]
    volumes: list[Volume]
    data_safety: str
    """Whether the volumes would survive the loss of a machine."""
    nodes_down: list[str]
    not_checked: list[str]
    set_aside: list[SetAside] = []
    is_restoring: bool = False

    @property
    def problems(self) -> list[str]:
        """A short sentence for each part of the report that has something wrong."""
        services, number = self.standing.services, self.standing.release.number
        parts = {
            "services are not ready": [
                it.name for it in services if it.replicas and (not it.is_ready or it.tone == "bad")
            ],
            "there are findings about": [it.name for it in self.findings],
            "certificates need attention": [it.name for it in self.domains if it.is_problem],
            "volumes need attention": [it.name for it in self.volumes if it.tone == "bad"],
            "nodes are down, which an administrator must start": self.nodes_down,
        }
        found = [f"what runs is not release {number}"] if self.standing.differences else []
        found += ["a restore is switching the volumes, and ends by itself"] * self.is_restoring
        named = {text: ", ".join(dict.fromkeys(names)) for text, names in parts.items() if names}
        return found + [f"{text}: {names}" for text, names in named.items()]


_REPORT: msgspec.json.Decoder[Report | None] = msgspec.json.Decoder(Report | None)
_STANDING: msgspec.json.Decoder[Standing | None] = msgspec.json.Decoder(Standing | None)


async def read(client: Client, project: str) -> Report | None:
    """Return None if nothing is deployed. Raises ApiError, TransportError and ProjectError."""
    return _REPORT.decode(await _get(client, project))


async def read_standing(client: Client, project: str) -> Standing | None:
    """Return and raise as `read` does."""
    return _STANDING.decode(await _get(client, project, RELEASES))


def not_deployed(project: str) -> ProjectError:
    return ProjectError(f"nothing is deployed as {project}; see: podling project list")


async def _get(client: Client, project: str, *rest: str) -> bytes:
    try:
        return (await client.raw("GET", project_api.path(project, STATUS, *rest))).body
    except NotFound:
        raise ProjectError(
            "this cluster is too old to report a project's status; an administrator must install "
            "this release of Podling on its machines, and run there: podling upgrade"
        ) from None
