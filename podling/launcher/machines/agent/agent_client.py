"""Calls the agents of other machines, from a process of the cluster."""

import aiohttp

from podling.launcher import tls
from podling.launcher.addresses import AGENT_PORT
from podling.launcher.layout import Layout
from podling.launcher.machines.roster import Machine


class AgentError(OSError):
    """No answer, or a refusal."""


def session(layout: Layout, identity: str) -> aiohttp.ClientSession:
    """Shows the certificate of `identity`; the caller closes it."""
    connector = aiohttp.TCPConnector(ssl=tls.client_context(layout, identity))
    return aiohttp.ClientSession(connector=connector)


async def call(
    session: aiohttp.ClientSession,
    machine: Machine,
    request: str,
    body: object = None,
    *,
    timeout: float,
) -> bytes:
    """The answer to a `request` such as `GET /v1/hello` (see `messages`). Raises AgentError."""
    method, path = request.split()
    url, limit = f"https://{machine.address}:{AGENT_PORT}{path}", aiohttp.ClientTimeout(timeout)
    try:
        async with session.request(method, url, json=body, timeout=limit) as response:
            if not response.ok:
                raise AgentError(f"machine {machine.name}: {(await response.json())['message']}")
            return await response.read()
    except (aiohttp.ClientError, TimeoutError) as error:
        why = getattr(error, "strerror", "") or str(error) or "timed out"
        raise AgentError(f"machine {machine.name} does not answer: {why}") from None
