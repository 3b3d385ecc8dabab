"""An aiohttp application on a port that anyone may reach.

aiohttp's own `TCPSite` keeps any number of connections, for as long as their peers like. Here those
that have not authenticated are bounded in number and in time, as `acceptor` describes.
"""

import ssl

from aiohttp import web

from podling.aiokit.acceptor import Acceptor, PeerTimeouts, listen

BACKLOG = 1024
ANONYMOUS = PeerTimeouts(first_request=120.0)
"""Long enough for the slowest exchange that needs no credentials."""


class HttpsServer:
    """Serves the application of `runner` from `start` to `stop`."""

    def __init__(self, runner: web.AppRunner) -> None:
        self._runner = runner
        self._acceptor: Acceptor | None = None

    async def start(self, address: str, port: int, context: ssl.SSLContext) -> int:
        """Listen, on any free port for 0, and return the port. Raises OSError."""
        await self._runner.setup()
        assert self._runner.server is not None
        listener = listen(address, port, BACKLOG)
        self._acceptor = Acceptor(listener, context, self._runner.server, ANONYMOUS)
        self._acceptor.start()
        return int(listener.getsockname()[1])

    async def stop(self) -> None:
        if self._acceptor is not None:
            await self._acceptor.close()
            self._acceptor = None
        await self._runner.cleanup()

    def authenticated(self, request: web.BaseRequest) -> None:
        """Lift the bounds from the connection of this request."""
        if self._acceptor is not None:
            self._acceptor.heard(request.protocol)
