"""Creates the Job of a one-off command, attaches to its pod, and deletes the Job afterwards."""

import asyncio
import contextlib
import signal
from collections.abc import Callable, Iterator, Sequence
from typing import Final
from urllib.parse import urlencode

from podling.aiokit.concurrency.tasks import TaskSet
from podling.deploy.model import ProjectError
from podling.deploy.one_off import job, terminal
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.client.http_transport import HttpTransport
from podling.kube.client.transport import TransportError
from podling.kube.objects import meta, pod_state
from podling.kube.objects.errors import ApiError, NotFound
from podling.kube.objects.meta import Object
from podling.node.container_notes import OLD_SHIM

SIGNALS: Final = signal.SIGINT, signal.SIGTERM, signal.SIGHUP
POLL_SECONDS: Final = 0.5
START_ERROR_SECONDS: Final = 8.0
"""The seconds for which an error must keep a pod from starting before it is reported.

A new volume or image can cause such an error for a moment.
"""
STATUS_SECONDS: Final = 60.0


async def run(
    client: Client,
    creator: Client,
    workload: Object,
    command: Sequence[str],
    say: Callable[[str], None],
    timeout: float,
) -> int:
    """Run a command in a new pod of a Deployment or Job, and return its exit status.

    This takes over the process's standard streams and SIGINT, SIGTERM and SIGHUP. `timeout` limits
    the wait for the pod's start, and `creator` is the client that may write the workload. Raises
    ProjectError, ApiError and TransportError.
    """
    if not command:
        raise ProjectError("there is no command to run; put one after `--`")
    if any(0xD800 <= ord(letter) <= 0xDFFF for word in command for letter in word):
        raise ProjectError("the command is not UTF-8")
    is_terminal = terminal.is_terminal()
    wanted = job.manifest(workload, command, timeout, is_terminal=is_terminal)
    with _caught_signals() as signals:
        session = _Session(client, await creator.create(kinds.JOB, wanted), say, is_terminal)
        try:
            return await session.run(signals, timeout)
        finally:
            await session.delete()


@contextlib.contextmanager
def _caught_signals() -> Iterator[asyncio.Queue[int]]:
    """Yield a queue that receives each of the SIGNALS that this process gets.

    A signal that was being ignored, such as SIGHUP under nohup, stays ignored.
    """
    loop, caught = asyncio.get_running_loop(), asyncio.Queue[int]()
    numbers = [each for each in SIGNALS if signal.getsignal(each) != signal.SIG_IGN]
    for number in numbers:
        loop.add_signal_handler(number, caught.put_nowait, number)
    try:
        yield caught
    finally:
        for number in numbers:
            loop.remove_signal_handler(number)


class _Session:
    def __init__(
        self, client: Client, created: Object, say: Callable[[str], None], is_terminal: bool
    ) -> None:
        self._client = client
        self._job = created
        self._namespace = meta.namespace(created)
        self._say = say
        self._is_terminal = is_terminal
        self._pod: Object = {}
        """The last known state of the pod, which is kept after the pod is deleted."""
        self._changed = asyncio.Event()
        self._is_attached = False

    async def run(self, signals: asyncio.Queue[int], timeout: float) -> int:
        """Run the command, and return its exit status.

        The first signal stops the pod and waits for it to end. A second signal returns at once.
        """
        async with TaskSet("one-off") as tasks:
            tasks.spawn(self._watch(), name="watch")
            work = tasks.spawn(self._attempt(timeout), name="command")
            for is_first in (True, False):
                caught = tasks.spawn(signals.get(), name="signal")
                await asyncio.wait((work, caught), return_when=asyncio.FIRST_COMPLETED)
                if work.done():
                    if isinstance(result := work.result(), Exception):
                        raise result
                    return result
                if not (is_first and self._is_attached):
                    break
                await self.delete()
            return 128 + caught.result()

    async def delete(self) -> None:
        name = meta.name(self._job)
        try:
            with contextlib.suppress(NotFound):
                await self._client.delete(
                    kinds.JOB, name, self._namespace, propagation_policy="Background"
                )
        except (ApiError, TransportError) as error:
            self._say(f"warning: the Job {name} stays until its command has ended: {error}")

    async def _watch(self) -> None:
        selector = f"batch.kubernetes.io/controller-uid={meta.uid(self._job)}"
        while True:
            with contextlib.suppress(ApiError, TransportError):
                watch = self._client.watch(
                    kinds.POD, self._namespace, label_selector=selector, bookmarks=False
                )
                async with watch as events:
                    async for event in events:
                        self._pod = event.object
                        self._changed.set()
            await asyncio.sleep(POLL_SECONDS)

    async def _pause(self) -> None:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(POLL_SECONDS):
                await self._changed.wait()
        self._changed.clear()

    async def _attempt(self, timeout: float) -> int | Exception:
        """Run the command, and return its exit status or the error that has prevented that.

        Expected errors are returned instead of raised, because a task that raises is logged as a
        crash.
        """
        try:
            await self._wait_for_start(timeout)
            if ended := job.state(self._pod).get("terminated"):
                if ended.get("reason") != "StartError":
                    raise ProjectError(
                        f"the command ended with status {ended['exitCode']} before it was "
                        "attached to, so its output is lost"
                    )
            else:
                await self._attach()
            return await self._exit_status()
        except BrokenPipeError:
            return 128 + signal.SIGPIPE
        except OSError as error:
            return ProjectError(f"cannot write the output: {error.strerror}")
        except (ProjectError, ApiError, TransportError) as error:
            return error

    async def _wait_for_start(self, timeout: float) -> None:
        clock = asyncio.get_running_loop().time
        began = last_without_error = clock()
        while not job.state(self._pod).keys() & {"running", "terminated"}:
            if pod_state.is_finished(self._pod) or (self._pod and meta.is_deleting(self._pod)):
                why = self._pod["status"].get("message", "it was deleted")
                raise ProjectError(f"the pod cannot start: {why}")
            selector = f"involvedObject.uid={meta.uid(self._pod or self._job)}"
            events = await self._client.list(kinds.EVENT, self._namespace, field_selector=selector)
            is_late = clock() - began > timeout
            if not (why := job.start_error(self._pod, events.items)):
                last_without_error = clock()
            elif is_late or OLD_SHIM in why or clock() - last_without_error > START_ERROR_SECONDS:
                raise ProjectError(f"the pod cannot start: {why}")
            if is_late:
                raise ProjectError(f"the pod has not started within {timeout:g} s")
            await self._pause()

    async def _attach(self) -> None:
        transport = self._client.transport
        assert isinstance(transport, HttpTransport)
        streams = "stdin", "stdout", "tty" if self._is_terminal else "stderr"
        path = kinds.POD.path(self._namespace, meta.name(self._pod), "attach")
        target = f"{path}?{urlencode(dict.fromkeys(streams, 'true'))}"
        opening = transport.web_socket(target, terminal.PROTOCOL, timeout=job.ATTACH_SECONDS)
        async with opening as socket:
            self._is_attached = True
            lifted = {"spec": {"activeDeadlineSeconds": None}}
            await self._client.patch(kinds.JOB, meta.name(self._job), lifted, self._namespace)
            await terminal.relay(socket, is_raw=self._is_terminal)

    async def _exit_status(self) -> int:
        try:
            async with asyncio.timeout(STATUS_SECONDS):
                while not (outcome := job.outcome(self._pod)):
                    await self._pause()
        except TimeoutError:
            raise ProjectError("the cluster does not report the command's exit status") from None
        status, remark = outcome
        if remark:
            self._say(remark)
        return status
