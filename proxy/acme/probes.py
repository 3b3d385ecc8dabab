"""Looks a host up, and asks its addresses and the cluster's own for a challenge."""

import asyncio
import socket
from collections.abc import Sequence
from ipaddress import ip_address

import aiohttp

from podling.aiokit.concurrency.own_threads import in_own_thread
from podling.proxy.acme.obstacles import Answer, View
from podling.proxy.ingress.names import HTTP
from podling.proxy.ingress.reading import ACME_CHALLENGES
from podling.traffic.ports import low_ports

SECONDS = 2.0
ADDRESSES_MAX = 8
TOKEN = "podling-checks-this-host"


async def look(host: str, own: Sequence[str], thumbprint: str) -> View:
    named = await in_own_thread(_resolve, host)
    # Users choose the name, so it must not make the cluster call its machine or private network.
    called = list({*own, *(each for each in named if ip_address(each).is_global)})
    async with aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(SECONDS)) as session:

        async def ask(address: str) -> Answer:
            ports = [HTTP]
            if address in own:
                ports += {
                    HTTP + low_ports.HIGH_PORT_OFFSET,
                    low_ports.actual_port(address, HTTP),
                } - {HTTP}
            first, *others = await asyncio.gather(
                *(_ask(session, f"{address}:{port}", host, thumbprint) for port in ports)
            )
            is_moved = first is not Answer.RIGHT and Answer.RIGHT in others
            return Answer.AT_HIGH_PORT if is_moved else first

        answers = dict(zip(called, await asyncio.gather(*map(ask, called)), strict=True))
    public = {each: answers.get(each, Answer.NONE) for each in named}
    return View(host, public, {each: answers[each] for each in own})


def _resolve(host: str) -> list[str]:
    try:
        # The dot rules out search domains, and the machine's own name in /etc/hosts.
        found = socket.getaddrinfo(f"{host}.", HTTP, socket.AF_INET, socket.SOCK_STREAM)
    except OSError, UnicodeError:
        return []
    return sorted({str(each[4][0]) for each in found})[:ADDRESSES_MAX]


async def _ask(session: aiohttp.ClientSession, place: str, host: str, thumbprint: str) -> Answer:
    url = f"http://{place}{ACME_CHALLENGES}/{TOKEN}"
    try:
        async with session.get(url, headers={"Host": host}, allow_redirects=False) as response:
            if "Location" in response.headers:  # The authority follows it, so only it can tell.
                return Answer.NONE
            body = await response.content.read(256)
    except aiohttp.ClientError, TimeoutError:
        return Answer.NONE
    return Answer.RIGHT if body.strip() == f"{TOKEN}.{thumbprint}".encode() else Answer.WRONG
