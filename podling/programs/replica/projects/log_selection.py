"""Checks the service and the release of a request for logs against a project's releases."""

from podling.cluster.project_logs import Query
from podling.deploy.model import ProjectError
from podling.deploy.releases import release, shares
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.deployments.release_labels import record_name
from podling.kube.objects import errors, meta
from podling.kube.objects.kept_logs import Share
from podling.kube.objects.meta import Object

type ByName = dict[str, Object]


async def records(client: Client, project: str, query: Query) -> tuple[ByName, ByName]:
    """Return the ConfigMaps of the releases, and the Secrets if the query needs them."""
    maps = (await client.list(kinds.CONFIG_MAP, project, label_selector=release.NUMBER)).items
    secrets = (await client.list(kinds.SECRET, project)).items if query.release else []
    return {meta.name(it): it for it in maps}, {meta.name(it): it for it in secrets}


def select(
    project: str, query: Query, maps: ByName, secrets: ByName
) -> tuple[list[Share] | None, str]:
    """Return the shares of the query's release, and a note for the user. Raises BadRequest.

    It unpacks manifests, so it belongs in a thread.
    """

    def load(number: int) -> release.Release | None:
        name = record_name(number)
        return release.decode(maps[name], secrets.get(name)) if name in maps else None

    try:
        entries = sorted(filter(None, map(release.entry, maps.values())), key=lambda it: it.number)
        if not query.release:
            return None, _check_service(project, query.service, entries)
        if (wanted := load(query.release)) is None:
            known = ", ".join(str(each.number) for each in entries) or "none"
            raise errors.BadRequest(
                f"{project} has no record of release {query.release}; it has: {known}"
            )
        if query.service and query.service not in wanted.workloads:
            raise errors.BadRequest(
                f"release {query.release} has no service {query.service}; "
                f"it has: {', '.join(wanted.workloads) or 'none'}"
            )
        return shares.of(wanted, entries, load), ""
    except ProjectError as error:
        raise errors.BadRequest(str(error)) from None
    except LookupError, TypeError, ValueError, AttributeError:
        raise errors.BadRequest(f"the records of the releases of {project} are damaged") from None


def _check_service(project: str, service: str, entries: list[release.Entry]) -> str:
    known = sorted({name for it in entries for name in it.summary.images if "/" not in name})
    if not entries or service in known:
        return ""
    choices = ", ".join(known) or "none"
    if len(entries) == entries[-1].number:
        raise errors.BadRequest(f"{project} has no service {service}; it has: {choices}")
    return f"the last {len(entries)} releases have no service {service}; they have: {choices}"
