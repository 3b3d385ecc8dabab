"""Applies a release as the restricted account (project user) that wrote it, so that admission
enforces that account's restrictions.

A project user can store any manifests in a release's record. If an administrator rolls back to that
release, or a failed deploy goes back to it, it must not get the administrator's rights.
"""

from dataclasses import replace
from typing import Final

from podling.deploy import own_objects
from podling.kube.client.client import Client
from podling.kube.client.transport import HttpRequest, HttpResponse, HttpStream, Transport
from podling.kube.objects import project_users

_AUTHORIZED: Final = "system:masters"
"""The group that is impersonated together with a project user, so that RBAC still permits the
releases of a revoked user.

It gives the release no more privileges, because admission restricts project users by their names.
"""


def client_for(writer: str, client: Client, own_name: str) -> Client:
    """Return the client with which to apply a release that the restricted account `writer` has
    written.

    The client impersonates that account. `client` is returned as it is if `writer` is empty, or if
    the caller, `own_name`, is a restricted account too.
    """
    if not writer or project_users.is_one(own_name):
        return client
    return Client(_Impersonating(client.transport, writer), user_agent=own_objects.MANAGER)


class _Impersonating:
    def __init__(self, transport: Transport, user: str) -> None:
        self._transport = transport
        self._headers = {"Impersonate-User": user, "Impersonate-Group": _AUTHORIZED}

    async def request(self, request: HttpRequest, *, timeout: float) -> HttpResponse:
        return await self._transport.request(self._marked(request), timeout=timeout)

    async def stream(self, request: HttpRequest, *, timeout: float) -> HttpStream:
        return await self._transport.stream(self._marked(request), timeout=timeout)

    async def close(self) -> None:
        """Do nothing, because the wrapped transport belongs to another client, which closes it."""

    def _marked(self, request: HttpRequest) -> HttpRequest:
        return replace(request, headers={**request.headers, **self._headers})
