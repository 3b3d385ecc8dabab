"""Runs a short command in a project's container for its output, which is "" if anything fails."""

import asyncio
import contextlib
from collections.abc import Sequence
from typing import Final
from urllib.parse import urlencode

import aiohttp

from podling.deploy.one_off import job, terminal
from podling.deploy.one_off.session import POLL_SECONDS, START_ERROR_SECONDS
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.client.http_transport import HttpTransport
from podling.kube.client.transport import TransportError
from podling.kube.objects import meta
from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object

EXEC_SECONDS: Final = 15.0
OUTPUT_MAX: Final = 4096
_FAILURES: Final = ApiError, TransportError, TimeoutError, aiohttp.ClientError


async def in_pod(client: Client, pod: Object, command: Sequence[str]) -> str:
    transport, output = client.transport, b""
    if not isinstance(transport, HttpTransport):
        return ""
    path = kinds.POD.path(meta.namespace(pod), meta.name(pod), "exec")
    query = urlencode({"stdout": "true", "command": command}, doseq=True)
    with contextlib.suppress(*_FAILURES):
        opening = transport.web_socket(f"{path}?{query}", terminal.PROTOCOL, timeout=EXEC_SECONDS)
        async with asyncio.timeout(EXEC_SECONDS), opening as socket:
            async for message in socket:
                if message.data[:1] == bytes([terminal.STDOUT]):
                    output = (output + message.data[1:])[:OUTPUT_MAX]
    return output.decode(errors="replace")


async def in_new_pod(
    client: Client, workload: Object, command: Sequence[str], timeout: float
) -> str:
    """Run the command in a workload's image, without its volumes."""
    namespace = meta.namespace(workload)
    with contextlib.suppress(*_FAILURES):
        made = await client.create(kinds.JOB, job.unattached(workload, command, timeout))
        try:
            async with asyncio.timeout(timeout):
                if pod := await _ended_pod(client, made):
                    path = kinds.POD.path(namespace, meta.name(pod), "log")
                    query = {"limitBytes": str(OUTPUT_MAX)}
                    log = await client.raw("GET", path, query=query, accept="*/*")
                    return log.body.decode(errors="replace")
        finally:
            name = meta.name(made)
            await client.delete(kinds.JOB, name, namespace, propagation_policy="Background")
    return ""


async def _ended_pod(client: Client, made: Object) -> Object | None:
    """Return a Job's pod once that has ended, or None if it cannot start."""
    selector = f"batch.kubernetes.io/controller-uid={meta.uid(made)}"
    now = asyncio.get_running_loop().time
    last_without_error = now()
    while now() - last_without_error < START_ERROR_SECONDS:
        pods = await client.list(kinds.POD, meta.namespace(made), label_selector=selector)
        for pod in pods.items:
            if job.outcome(pod):
                return pod
            if not job.start_error(pod, ()):
                last_without_error = now()
        await asyncio.sleep(POLL_SECONDS)
    return None
