"""The client with which a cluster process calls the agents of other machines."""

import aiohttp
import msgspec

from podling.cluster.identity import tls
from podling.cluster.layout import Layout
from podling.cluster.machines.roster import Machine
from podling.cluster.network.addresses import AGENT_PORT

ANSWER_MAX = 64 * 1024


class AgentError(OSError):
    """Another machine's agent did not respond or rejected the request."""


def session(layout: Layout, identity: str, *, limit: int = 100) -> aiohttp.ClientSession:
    """Return an HTTP session with the client certificate of `identity`. The caller must close
    it. `limit` is the most connections, or 0 for any number.
    """
    connector = aiohttp.TCPConnector(ssl=tls.client_context(layout, identity), limit=limit)
    return aiohttp.ClientSession(connector=connector, auto_decompress=False)


async def call[T](
    session: aiohttp.ClientSession,
    machine: Machine,
    request: str,
    body: object = None,
    *,
    answer: type[T],
    timeout: float,
) -> T:
    """Send a `request` such as `GET /v1/hello` (see `messages`) and return the parsed response.

    Raises AgentError. The other machine is not trusted, so redirects are not followed and the
    response size is limited.
    """
    method, path = request.split()
    url, limit = f"https://{machine.address}:{AGENT_PORT}{path}", aiohttp.ClientTimeout(timeout)
    try:
        async with session.request(
            method, url, json=body, timeout=limit, allow_redirects=False
        ) as response:
            if not 0 < (response.content_length or 0) <= ANSWER_MAX:
                raise AgentError(
                    f"machine {machine.name}: its response has no valid Content-Length"
                )
            content = await response.read()
        if not response.ok:
            refusal = msgspec.json.decode(content, type=dict[str, str])
            raise AgentError(f"machine {machine.name}: {refusal.get('message')}")
        return msgspec.json.decode(content, type=answer)
    except (aiohttp.ClientError, msgspec.DecodeError, TimeoutError) as error:
        raise AgentError(silence(machine, error)) from None


def silence(machine: Machine, error: Exception) -> str:
    """Return the message for a request that got no usable response."""
    why = getattr(error, "strerror", "") or str(error) or "timed out"
    return f"machine {machine.name} does not answer: {why}"
