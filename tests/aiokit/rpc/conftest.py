"""A server, and a channel to it from grpcio and from our client."""

import grpc
import grpc.aio
import pytest

from podling.aiokit.rpc import client
from tests.aiokit.rpc.service import LIMITS, Service


@pytest.fixture
async def service():
    async with Service() as service:
        yield service


@pytest.fixture
async def grpcio(service):
    async with grpc.aio.insecure_channel(service.address) as channel:
        yield channel


@pytest.fixture
async def ours(service):
    async with client.connect(service.address, LIMITS) as channel:
        yield channel
