"""An API server with a registered extension server."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace

from podling.controlplane.apiserver.frontends.inprocess_transport import InProcessTransport
from podling.kube.client.client import Client
from tests.controlplane.apiserver.aggregation.extension import (
    Extension,
)
from tests.controlplane.apiserver.api import ADMIN, CONFIG, Api, running_api


def client_of(api: Api) -> Client:
    return Client(InProcessTransport(api.core.handler.handle, ADMIN), user_agent="test")


@asynccontextmanager
async def aggregating(extension: Extension) -> AsyncIterator[Api]:
    config = replace(CONFIG, front_proxy=extension.identity)
    async with extension.serving(), running_api(config=config) as api:
        await extension.expose(client_of(api))
        await extension.register(client_of(api))
        yield api
