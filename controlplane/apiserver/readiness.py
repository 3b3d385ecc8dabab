"""Whether this server can serve requests: what `/readyz` and gRPC's health service report."""

import asyncio
from collections.abc import Callable, Mapping

from podling.controlplane.apiserver.storage.interface import Storage, StorageError

STORE = "etcd"
"""The name of the check that reads from the store, as in kube-apiserver."""
READ_SECONDS = 2.0
"""The timeout of that read (kube-apiserver's default for --etcd-readycheck-timeout)."""

#: Name of a check -> why it fails; "" if it passes.
Checks = Mapping[str, str]


class Readiness:
    """Adds a linearizable read to the checks that the server can answer from memory.

    Only such a read shows whether the store has a quorum. It is made on request, so a server that
    nobody probes does no work, and concurrent probes share one read.
    """

    def __init__(self, storage: Storage, local: Callable[[], Checks]) -> None:
        self.local = local
        """Runs the checks that need no read from the store."""
        self._storage = storage
        self._reading = asyncio.Lock()
        self._reads = 0
        self._failure = ""

    async def check(self) -> Checks:
        """Run all readiness checks, taking at most `READ_SECONDS`."""
        failure = self.local()[STORE] or await self._shared_read()
        return {**self.local(), STORE: failure}

    async def _shared_read(self) -> str:
        finished = self._reads
        async with self._reading:
            if self._reads == finished:
                self._failure = await self._read()
                self._reads += 1
            return self._failure

    async def _read(self) -> str:
        try:
            async with asyncio.timeout(READ_SECONDS):
                await self._storage.get(b"/registry/health")
        except TimeoutError:
            return f"the store did not answer within {READ_SECONDS:g} s; it may have no quorum"
        except StorageError as error:
            return str(error) or type(error).__name__
        return ""
