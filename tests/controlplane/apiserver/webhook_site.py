"""Serves a test's webhooks over TLS, to an API server in this process or in another."""

import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from aiohttp import web

from tests.controlplane.apiserver.server import HOST, Certificates


@asynccontextmanager
async def serving(app: web.Application, certificates: Certificates) -> AsyncIterator[int]:
    """Serve `app` with the certificate `server`, and yield its port."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificates.path("server.crt"), certificates.path("server.key"))
    runner = web.AppRunner(app, handler_cancellation=True, access_log=None)
    await runner.setup()
    try:
        await web.TCPSite(runner, HOST, 0, ssl_context=context).start()
        yield runner.addresses[0][1]
    finally:
        # An orderly end of TLS keeps the socket until the peer responds, perhaps after the test.
        for connection in runner.server.connections:
            if connection.transport is not None:
                connection.transport.abort()
        await runner.cleanup()
