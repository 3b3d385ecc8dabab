"""Runs one step in the background, since it may block on an operator that a fault has stopped."""

import asyncio
import inspect
import threading
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import Protocol

from podling.kube.objects.errors import ApiError
from podling.tools.explore.scenario import Step
from podling.tools.harness.handle import ClusterFork
from podling.tools.judging.commands import Command, read_log_end


class Action(Protocol):
    """A step that has begun."""

    @property
    def status(self) -> int | None:
        """0 for success, or None while it runs."""

    def output(self) -> str:
        """Return the end of its output, which may have the values of Secrets."""

    def is_busy(self) -> bool:
        """Return whether it is known to be running on a CPU or waiting for one."""

    def kill(self) -> None:
        """End it, and all that it has started."""


def begin(step: Step, cluster: ClusterFork, cwd: Path | None) -> Action:
    """Start a step. Raises CommandError."""
    if not isinstance(step, str):
        return _Function(step, cluster)
    log = cluster.directory / "step.log"
    log.unlink(missing_ok=True)
    return _Command(step, cluster.environment(), log, cwd)


class _Command(Command):
    def output(self) -> str:
        return read_log_end(self.log)


class _Function:
    """Runs a function in a daemon thread. It cannot be killed, but fails once its fork is gone."""

    def __init__(self, step: Callable[[ClusterFork], object], cluster: ClusterFork) -> None:
        self.status: int | None = None
        self._output = ""
        threading.Thread(target=self._run, args=(step, cluster), daemon=True).start()

    def _run(self, step: Callable[[ClusterFork], object], cluster: ClusterFork) -> None:
        try:
            if inspect.iscoroutine(result := step(cluster)):
                asyncio.run(result)
        except ApiError as error:
            self._output = f"the API answers with {error.code}: {error.message}"
        except BaseException:  # noqa: BLE001 - `pytest.fail` raises no ordinary exception
            self._output = traceback.format_exc(limit=-3)
        self.status = int(bool(self._output))

    def output(self) -> str:
        return self._output.rstrip()

    def is_busy(self) -> bool:
        return False

    def kill(self) -> None:
        pass
