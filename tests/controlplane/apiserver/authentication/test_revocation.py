"""The open requests of a project's user end with that user's token."""

import asyncio
import contextlib

import aiohttp
import pytest
from grpc import StatusCode

from podling.controlplane.apiserver.authentication import revocation
from podling.controlplane.apiserver.frontends.inprocess_transport import InProcessTransport
from podling.controlplane.clusterpb import cluster_pb2 as pb
from podling.deploy.users import accounts
from podling.deploy.users.rights import Terms
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects.errors import Unauthorized
from tests.controlplane.apiserver import api
from tests.controlplane.apiserver.api import ADMIN
from tests.controlplane.apiserver.frontends.grpc.both_ports import both_ports
from tests.controlplane.apiserver.frontends.grpc.clients import CONFIG_MAP
from tests.controlplane.apiserver.server import HOST
from tests.podling.deploy.users.granted import CI, HOUR


def test_a_request_ends_well_within_ten_seconds():
    assert revocation.CHECK_SECONDS <= 5


@pytest.mark.parametrize("end", ["revoked", "expired"])
async def test_the_watches_of_a_project_s_user_end_with_its_token(monkeypatch, end):
    monkeypatch.setattr(revocation, "CHECK_SECONDS", 0.01)
    async with both_ports(lean=False) as ports, contextlib.AsyncExitStack() as stack:
        admin = Client(InProcessTransport(ports.api.core.handler.handle, ADMIN), user_agent="test")
        token, _ = await accounts.grant(admin, CI, Terms(HOUR))
        connector = aiohttp.TCPConnector(ssl=ports.certificates.client_context())
        session = await stack.enter_async_context(aiohttp.ClientSession(connector=connector))
        url = f"https://{HOST}:{ports.http.port}{kinds.CONFIG_MAP.path('shop')}?watch=1"
        own, other = ({"Authorization": f"Bearer {each}"} for each in (token, "admin"))
        plain = await stack.enter_async_context(session.get(url, headers=own))
        socket = await stack.enter_async_context(session.ws_connect(url, headers=own))
        lasting = await stack.enter_async_context(session.get(url, headers=other))
        client = await stack.enter_async_context(ports.client(token))
        call = client.objects.Watch(pb.WatchRequest(kind=CONFIG_MAP, namespace="shop"))
        await call.initial_metadata()
        await admin.create(kinds.CONFIG_MAP, {"metadata": {"name": "before"}}, "shop")
        assert b"before" in await plain.content.readline()
        assert "before" in await socket.receive_str()
        await call.read()

        if end == "revoked":
            await accounts.revoke(admin, CI)
        else:
            monkeypatch.setattr(api, "NOW", api.NOW + HOUR)

        with pytest.raises(aiohttp.ClientPayloadError):
            await plain.read()
        assert (await socket.receive()).type is not aiohttp.WSMsgType.TEXT
        assert await call.code() == StatusCode.UNAUTHENTICATED
        await admin.create(kinds.CONFIG_MAP, {"metadata": {"name": "after"}}, "shop")
        assert b"after" in await lasting.content.readline() + await lasting.content.readline()


async def test_a_request_goes_on_while_its_token_is_valid(monkeypatch):
    monkeypatch.setattr(revocation, "CHECK_SECONDS", 0)
    checks = asyncio.Queue()

    async def work():
        return [await checks.get() for _ in range(3)]

    assert await revocation.while_valid(work(), lambda: checks.put(1)) == [1, 1, 1]


async def test_a_request_s_own_timeout_is_not_taken_for_a_revocation():
    async def refuse():
        raise Unauthorized

    with pytest.raises(TimeoutError):
        await revocation.while_valid(asyncio.wait_for(asyncio.Event().wait(), 0), refuse)
