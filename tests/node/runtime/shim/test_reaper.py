"""What the end of a container's first process takes along, and what it leaves alone."""

import contextlib
import os
import signal
import subprocess
from pathlib import Path

import pytest

from podling.node.runtime.shim import process_table
from podling.node.runtime.shim.process_files import MARKER
from podling.node.runtime.shim.reaper import Reaper
from podling.node.runtime.shim.supervised import Supervised, decode_status
from tests.node.runtime.launched import PATH, alive, spec
from tests.waiting import until

SHIM = f"shim-{os.getpid()}"


class Bench:
    """A reaper that is polled, since the handler of SIGCHLD is not the test's to take."""

    def __init__(self, stack):
        self._stack = stack
        self.reported = []
        self.reaper = Reaper(SHIM, self.reported.append)

    def spawn(self, script, marker):
        """Start a shell, and return its PID and the first line that it prints."""
        process = subprocess.Popen(
            ["sh", "-c", script], env={"PATH": PATH, MARKER: marker}, start_new_session=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE,
        )  # fmt: skip
        self._stack.enter_context(process)
        self._stack.callback(process.kill)
        return process.pid, process.stdout.readline()

    def daemon(self, marker):
        """Start a process that the shim could have adopted."""
        return self.spawn("echo; read line", marker)[0]

    def supervise(self, owner, script="echo; read line", *, is_exec=False, **values):
        pid, line = self.spawn(script, f"{SHIM}/{owner}")
        process = Supervised(pid, owner, spec("sh", **values), is_exec)
        self.reaper.add(process)
        return process, line

    async def exit_of(self, process):
        def has_ended():
            self.reaper.reap()
            return process.ended.is_set()

        await until(has_ended, f"the end of {process.owner}")
        assert self.reported.count(process) == 1
        return decode_status(process.exit_status)


@pytest.fixture
def bench():
    with contextlib.ExitStack() as stack:
        yield Bench(stack)


@pytest.mark.parametrize(
    ("script", "expected"), [("exit 0", (0, 0)), ("exit 7", (7, 0)), ("kill -9 $$", (137, 9))]
)
async def test_an_exit_is_reported_with_its_code_and_signal(bench, script, expected):
    process, _ = bench.supervise("c1", script)
    assert await bench.exit_of(process) == expected
    assert not bench.reaper.signal(process, signal.SIGTERM), "its PID may be another process's now"


async def test_a_container_takes_its_commands_and_daemons_along_and_nobody_elses(bench):
    container, _ = bench.supervise("c1")
    command, _ = bench.supervise("c1", is_exec=True)
    neighbor, _ = bench.supervise("c2")
    daemon = bench.daemon(f"{SHIM}/c1")
    others = [neighbor.pid, bench.daemon(f"{SHIM}/c2"), bench.daemon("another-shim/c1")]
    assert bench.reaper.signal(container, signal.SIGTERM)
    assert await bench.exit_of(container) == (143, signal.SIGTERM)
    assert not alive(daemon), "the end is reported only when all is gone"
    assert await bench.exit_of(command) == (137, signal.SIGKILL)
    assert all(map(alive, others))


async def test_a_daemon_is_found_also_while_it_starts_another_program(bench):
    """During execve(2), a process has no environment, and so no marker."""
    again = 'again=\'exec sh -c "$0" "$0"\'; echo; exec sh -c "$again" "$again"'
    for number in range(25):
        container, _ = bench.supervise(f"c{number}")
        daemon, _ = bench.spawn(again, f"{SHIM}/c{number}")
        bench.reaper.signal(container, signal.SIGKILL)
        await bench.exit_of(container)
        assert not alive(daemon)


async def test_a_neighbor_without_an_environment_delays_no_end(bench, caplog):
    neighbor, _ = bench.spawn("exec env -i sh -c 'echo; read line'", "")
    await bench.exit_of(bench.supervise("c1", "exit 0")[0])
    assert alive(neighbor)
    assert not caplog.records


async def test_the_end_of_a_command_leaves_the_container_and_its_daemons_running(bench):
    container, _ = bench.supervise("c1")
    daemon = bench.daemon(f"{SHIM}/c1")
    command, _ = bench.supervise("c1", "exit 3", is_exec=True)
    assert await bench.exit_of(command) == (3, 0)
    assert alive(container.pid)
    assert alive(daemon)


@pytest.mark.parametrize("child", ["sleep 60", "setsid sleep 60"])
async def test_a_kill_reaches_the_children_in_any_session(bench, child):
    process, line = bench.supervise("c1", f"trap '' TERM; {child} & echo $!; read line")
    await until(lambda: Path(f"/proc/{int(line)}/comm").read_text() == "sleep\n", "the child")
    assert process_table.descendants(process.pid) == [int(line)]
    bench.reaper.kill(process)
    assert await bench.exit_of(process) == (137, signal.SIGKILL)
    await until(lambda: not alive(int(line)), "the end of the child")


@pytest.mark.parametrize(
    ("trap", "number", "expected"),
    [
        (":", signal.SIGTERM, (143, signal.SIGTERM)),
        ("trap 'exit 3' TERM", signal.SIGTERM, (3, 0)),
        ("trap '' TERM", signal.SIGTERM, (4, 0)),
        (":", signal.SIGWINCH, (4, 0)),
    ],
)
async def test_a_program_of_the_node_stops_as_an_init_just_as_it_does_otherwise(
    bench, trap, number, expected
):
    script = f"trap 'exit 4' VTALRM; {trap}; echo; while :; do sleep 0.01; done"
    process, _ = bench.supervise("c1", script, pids="container")
    bench.reaper.signal(process, number)
    os.kill(process.pid, signal.SIGVTALRM)  # It ends a process that has survived.
    assert await bench.exit_of(process) == expected
