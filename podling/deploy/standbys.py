"""Finds a project's PostgreSQL servers, and decides which of them ask for a standby. Pure."""

import posixpath
import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from podling.deploy.model import Project, Service, is_within
from podling.kube.objects import meta
from podling.kube.objects.database_roles import WANTED
from podling.kube.objects.meta import Object
from podling.kube.objects.postgres_containers import IMAGE

_VARIABLES: Final = frozenset(
    {"PGDATA", "POSTGRES_PASSWORD", "POSTGRES_PASSWORD_FILE", "POSTGRES_HOST_AUTH_METHOD"}
)
"""The variables by which an image with another name shows that it is built on the official one."""
_USUAL_MOUNT: Final = re.compile(r"/var/lib/postgresql(/data|/\d+(/docker)?)?")


class Server(NamedTuple):
    service: str
    claim: str
    """The claim that has the server's data directory."""
    is_declined: bool
    obstacle: str
    """Why the compose file allows no standby, or ""."""


def servers(project: Project) -> Iterator[Server]:
    for service in project.services:
        if claim := _data_claim(project, service):
            obstacle = _obstacle(project, service, claim)
            yield Server(service.name, claim, service.declines_standby, obstacle)


def annotations(project: Project) -> dict[str, dict[str, str]]:
    """Return the annotation for each server's claim, by the claim's name.

    A server without a standby says so too, because a claim keeps what a release does not mention.
    """
    return {
        each.claim: {WANTED: "false" if each.is_declined or each.obstacle else "true"}
        for each in servers(project)
    }


def without_wish(obj: Object) -> Object:
    if WANTED not in meta.annotations(obj):
        return obj
    notes = {key: each for key, each in meta.annotations(obj).items() if key != WANTED}
    return obj | {"metadata": obj["metadata"] | {"annotations": notes}}


def obstacles(project: Project) -> list[str]:
    """Return a note about each server that has not declined a standby, but gets none."""
    blocked = (each for each in servers(project) if each.obstacle and not each.is_declined)
    return [without_standby(each.service, each.obstacle) for each in blocked]


def without_standby(service: str, why: str) -> str:
    return f"{service} keeps copies of its volume instead of a standby: {why}"


def _data_claim(project: Project, service: Service) -> str:
    """Return the claim with the data of a PostgreSQL server, or "" for any other service."""
    if service.is_job or service.schedule or service.build or not service.written:
        return ""
    variables = project.settings.values(service.name)
    if not (IMAGE.search(service.image or service.base) or variables.keys() & _VARIABLES):
        return ""
    written = [each for each in service.claims if each.is_written]
    if directory := variables.get("PGDATA"):
        found = [it for it in written if is_within(posixpath.normpath(directory), it.target)]
    else:
        found = [it for it in written if _USUAL_MOUNT.fullmatch(it.target)]
    return max(found, key=lambda each: len(each.target)).name if found else ""


def _obstacle(project: Project, service: Service, claim: str) -> str:
    if others := [each.target for each in service.claims if each.name != claim]:
        return f"it has another volume at {others[0]}, which a standby would lack"
    for other in project.services:
        if other is not service and any(each.name == claim for each in other.claims):
            return f"it shares the volume {claim} with {other.name}"
    if (service.replicas or 1) > 1 or not service.stops_first:
        return "several of its pods may run at once"
    return ""
