"""Creates, lists and revokes the users of projects, through an administrator's client."""

import contextlib

from podling.cluster.errors import LauncherError
from podling.deploy.users import rights
from podling.deploy.users.rights import EXPIRES, ProjectUser, Terms
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.kinds import Kind
from podling.kube.objects import meta, project_labels
from podling.kube.objects.errors import AlreadyExists, NotFound
from podling.kube.objects.meta import Object
from podling.kube.objects.project_users import NAMESPACE


async def grant(client: Client, user: ProjectUser, terms: Terms) -> tuple[str, str]:
    """Create a project user if it does not exist, and return a new token for it with the token's
    expiry.

    The user's earlier tokens stay valid. Raises LauncherError, ApiError and TransportError.
    """
    user.check()
    with contextlib.suppress(NotFound):
        stored = await client.get(kinds.SERVICE_ACCOUNT, user.account, NAMESPACE)
        rights.check_same_kind(stored, terms)
    if terms.needs_isolation and not terms.is_read_only:
        rights.check_isolation((await client.list(kinds.NODE)).items)
    project = await _namespace(client, project_labels.namespace(user.project))
    rights.check_namespace(project)
    await _namespace(client, {"metadata": {"name": NAMESPACE}})
    wanted = rights.account(user, project, terms)
    account = await _put(client, kinds.SERVICE_ACCOUNT, wanted)
    await _put(client, kinds.ROLE, rights.role(user, is_read_only=terms.is_read_only))
    await _put(client, kinds.ROLE_BINDING, rights.binding(user))
    request = {"spec": {"expirationSeconds": terms.seconds}}
    issued = await client.create_subresource(
        kinds.SERVICE_ACCOUNT, user.account, "token", request, NAMESPACE
    )
    token, expiry = issued["status"]["token"], issued["status"]["expirationTimestamp"]
    notes = {EXPIRES: max(expiry, meta.annotations(account).get(EXPIRES, ""))}
    await client.patch(
        kinds.SERVICE_ACCOUNT, user.account, {"metadata": {"annotations": notes}}, NAMESPACE
    )
    return token, expiry


async def listed(client: Client) -> dict[ProjectUser, Object]:
    """Return the ServiceAccount of each user."""
    accounts = (await client.list(kinds.SERVICE_ACCOUNT, NAMESPACE)).items
    return {ProjectUser.of(each): each for each in accounts if "." in meta.name(each)}


async def revoke(client: Client, user: ProjectUser) -> None:
    """Delete a project user, which invalidates all of their tokens.

    A token names the ServiceAccount's UID, so it does not work for a later user of the same name.
    """
    if user not in await listed(client):
        raise LauncherError(
            f"{user.project} has no user {user.name}; see: podling kubeconfig --list"
        )
    await client.delete(kinds.SERVICE_ACCOUNT, user.account, NAMESPACE)
    for kind in (kinds.ROLE_BINDING, kinds.ROLE):
        with contextlib.suppress(NotFound):
            await client.delete(kind, user.role, user.project)


async def _namespace(client: Client, wanted: Object) -> Object:
    try:
        return await client.create(kinds.NAMESPACE, wanted)
    except AlreadyExists:
        return await client.get(kinds.NAMESPACE, meta.name(wanted))


async def _put(client: Client, kind: Kind, wanted: Object) -> Object:
    try:
        return await client.create(kind, wanted)
    except AlreadyExists:
        return await client.patch(kind, meta.name(wanted), wanted, meta.namespace(wanted))
