"""Applies a release within the limits of the project's user who has recorded it.

Such a user can write any manifests into a record. An administrator who rolls back to it, or whose
failed deploy goes back to it, must not lend them more rights.
"""

from dataclasses import replace
from typing import Final

from podling.deploy import own_objects
from podling.kube.client.client import Client
from podling.kube.client.transport import HttpRequest, HttpResponse, HttpStream, Transport
from podling.kube.objects import project_users

_AUTHORIZED: Final = "system:masters"
"""Admission goes by the name alone. This group keeps the releases of a revoked user usable."""


def client_for(writer: str, client: Client, own_name: str) -> Client:
    """`writer` is a release's, and `own_name` is that of the user whom `client` stands for."""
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
        """The connections are another client's."""

    def _marked(self, request: HttpRequest) -> HttpRequest:
        return replace(request, headers={**request.headers, **self._headers})
