"""`healthCheckNodePort`: tells an outside load balancer whether this node has endpoints."""

import asyncio
from collections.abc import Mapping
from functools import partial

from aiohttp import web

from podling.proxy.services.listeners import OnProblem
from podling.proxy.services.routing_table import HealthCheck


class HealthChecks:
    """An HTTP server for each port; status and body are kube-proxy's."""

    def __init__(self, address: str, on_problem: OnProblem) -> None:
        self._address = address
        self._on_problem = on_problem
        self._checks: Mapping[int, HealthCheck] = {}
        self._servers: dict[int, asyncio.Server] = {}

    async def apply(self, checks: Mapping[int, HealthCheck]) -> bool:
        """Serve these ports and no others. False if one could not be opened."""
        before, self._checks = self._checks, checks
        for port in self._servers.keys() - checks.keys():
            self._servers.pop(port).close()
        loop = asyncio.get_running_loop()
        for port in checks.keys() - self._servers.keys():
            handler = web.Server(partial(self._answer, port), access_log=None)
            try:
                self._servers[port] = await loop.create_server(handler, self._address, port)
            except OSError as error:
                if port not in before:
                    self._on_problem(checks[port].service, "ListenFailed", str(error))
        return len(self._servers) == len(checks)

    async def _answer(self, port: int, _: web.BaseRequest) -> web.Response:
        service, endpoints = self._checks.get(port, ("", 0))
        namespace, _slash, name = service.partition("/")
        response = web.json_response(
            {
                "service": {"namespace": namespace, "name": name},
                "localEndpoints": endpoints,
                "serviceProxyHealthy": True,
            },
            status=200 if endpoints else 503,
            headers={"X-Load-Balancing-Endpoint-Weight": str(endpoints)},
        )
        response.force_close()
        return response
