"""Finds out why a kind cannot be read. Informers only try again, and keep their old objects."""

import asyncio
from typing import Final

from podling.kube.client.client import ANY_VERSION, Client
from podling.kube.client.transport import TransportError
from podling.kube.kinds import Kind
from podling.kube.objects.errors import ApiError

INTERVAL: Final = 3.0
NOTHING: Final = "podling.io/probe=none"
"""A selector that makes a list cheap."""


async def probe(client: Client, kind: Kind, namespace: str = "") -> None:
    """Raise ApiError or TransportError if no replica lists the kind, even from its cache."""
    await client.list(kind, namespace, label_selector=NOTHING, resource_version=ANY_VERSION)


async def first_failure(client: Client, kind: Kind, namespace: str = "") -> Exception:
    """Probe until two probes in a row fail. A single failure is normal during a failover."""
    failures = 0
    while True:
        await asyncio.sleep(INTERVAL / (1 + 2 * failures))
        try:
            await probe(client, kind, namespace)
            failures = 0
        except (ApiError, TransportError) as error:
            if (failures := failures + 1) > 1:
                return error


def error_for_page(error: Exception) -> TransportError:
    advice = "`podling status` tells whether it runs"
    return TransportError(f"The cluster cannot be read; {advice}. The error is: {error}")
