"""Rotates the logs of running containers: `0.log` becomes `0.log.20260131-120000`.

The kubelet renames the file, and the runtime opens a new one (CRI's ReopenContainerLog).
Source: Kubernetes documentation, "Logging Architecture", section "Log rotation".
"""

import asyncio
import logging
import os
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from podling.aiokit.timing.clock import WallClock
from podling.node.kubelet.cri.runtime_cache import RuntimeCache
from podling.node.kubelet.cri.runtime_client import RuntimeCallError, RuntimeClient

log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class LogPolicy:
    """containerLogMaxSize in bytes, containerLogMaxFiles, and the seconds between two checks."""

    max_size: int = 10 * 1024 * 1024
    max_files: int = 5
    interval: float = 10.0


class LogRotation:
    """Rotates the logs of all running containers on a node."""

    def __init__(
        self,
        policy: LogPolicy,
        runtime: RuntimeClient,
        cache: RuntimeCache,
        clock: WallClock,
        before_removal: Callable[[Path], None] = lambda _: None,
    ) -> None:
        """`before_removal` is given a pod's directory before any file in it is deleted."""
        self._before_removal = before_removal
        self._policy = policy
        self._runtime = runtime
        self._cache = cache
        self._clock = clock

    async def run(self) -> None:
        """Check and rotate the logs at intervals, until canceled."""
        while True:
            await asyncio.sleep(self._policy.interval)
            for container in self._cache.containers():
                try:
                    if container.running and container.log_path:
                        await self._rotate(container.id, Path(container.log_path))
                except (OSError, RuntimeCallError) as error:
                    log.warning("cannot rotate %s: %s", container.log_path, error)

    async def _rotate(self, container_id: str, path: Path) -> None:
        try:
            size = os.stat(path).st_size
        except FileNotFoundError:  # removed by hand, or the last rotation was interrupted
            await self._runtime.reopen_log(container_id)
            return
        if size < self._policy.max_size:
            return
        self._before_removal(path.parent.parent)
        older = sorted(path.parent.glob(f"{path.name}.*"), key=os.path.getmtime, reverse=True)
        for surplus in older[self._policy.max_files - 2 :]:
            surplus.unlink()
        rotated = f"{path}.{datetime.fromtimestamp(self._clock(), UTC):%Y%m%d-%H%M%S}"
        os.rename(path, rotated)
        try:
            await self._runtime.reopen_log(container_id)
        except RuntimeCallError:
            os.rename(rotated, path)
            raise
