"""A shutdown as systemd-logind announces it, on a real D-Bus of the test's own."""

import asyncio
import json
import os
import select
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from jeepney import DBusAddress, HeaderFields, message_bus, new_method_return, new_signal
from jeepney.io.blocking import open_dbus_connection

from podling.kube import kinds
from podling.node.kubelet.shutdown.logind import ShutdownInhibitor
from podling.node.kubelet.shutdown.node_shutdown import ShutdownPolicy
from tests.node.kubelet.builders import container_spec, pod
from tests.node.kubelet.node_harness import DEADLINE, NODE, Node, condition, phase_is
from tests.waiting import until

LOGIND = DBusAddress(
    "/org/freedesktop/login1", "org.freedesktop.login1", "org.freedesktop.login1.Manager"
)


class Logind:
    """The part of its interface that inhibitors use."""

    def __init__(self, address: str, connection: Any) -> None:
        self.address = address
        self._connection = connection
        connection.send_and_get_reply(message_bus.RequestName(LOGIND.bus_name))

    def grant_lock(self) -> int:
        """Answer calls up to Inhibit; returns a pipe that ends when the lock is released."""
        while True:
            call = self._connection.receive(timeout=DEADLINE)
            member = call.header.fields.get(HeaderFields.member)
            if member == "Get":
                assert call.body == (LOGIND.interface, "InhibitDelayMaxUSec")
                self._connection.send(new_method_return(call, "v", (("t", 10**9),)))
            elif member == "Inhibit":
                assert call.header.fields[HeaderFields.path] == LOGIND.object_path
                assert (*call.body[:2], call.body[3]) == ("shutdown", "kubelet", "delay")
                released, lock = os.pipe()
                self._connection.send(new_method_return(call, "h", (lock,)))
                os.close(lock)
                return released

    def announce(self, shutting_down: bool, member: str = "PrepareForShutdown") -> None:
        self._connection.send(new_signal(LOGIND, member, "b", (shutting_down,)))


@pytest.fixture
def logind() -> Iterator[Logind]:
    if not shutil.which("dbus-daemon"):
        pytest.skip("dbus-daemon is not installed")
    command = ["dbus-daemon", "--session", "--nofork", "--print-address"]
    command.append(f"--address=unix:tmpdir={tempfile.gettempdir()}")
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as bus:
        assert bus.stdout is not None
        try:
            address = bus.stdout.readline().strip()
            with open_dbus_connection(
                address, enable_fds=True, auth_timeout=DEADLINE
            ) as connection:
                yield Logind(address, connection)
        finally:
            bus.terminate()


async def until_released(lock: int) -> None:
    await until(lambda: is_released(lock), "the lock to be released")
    os.close(lock)


def is_released(lock: int) -> bool:
    poll = select.poll()
    poll.register(lock)
    return bool(poll.poll(0))


@pytest.mark.ci
async def test_a_shutdown_waits_for_ordinary_pods_and_then_for_critical_ones(
    idle_node: Node, logind: Logind, tmp_path: Path, caplog
) -> None:
    node = idle_node
    loop = asyncio.get_running_loop()
    static = f"vital-{NODE}"
    node.changes = {"static_pod_path": tmp_path, "shutdown": ShutdownPolicy(600, 100)}
    (tmp_path / "vital").write_text(
        json.dumps(pod(name="vital", container=container_spec("vital")))
    )
    node.runtime.stubborn.add("app")
    await node.ready()
    await node.create(pod(terminationGracePeriodSeconds=600))
    await node.until_running()
    await node.until_running(static)
    assert node.kubelet is not None
    inhibitor = ShutdownInhibitor(node.kubelet.shutdown, 1000, logind.address)
    await inhibitor.start()
    lock = await loop.run_in_executor(None, logind.grant_lock)

    async def not_ready() -> bool:
        return condition(await node.client.get(kinds.NODE, NODE), "Ready") == "False"

    logind.announce(True)
    await node.until(not_ready, "the node to be unready")
    await node.create(pod(name="late"))
    late = await node.until_pod(phase_is("Failed"), "a rejection", "late")
    assert late["status"]["reason"] == "NodeShutdown"
    assert node.runtime.running(static)
    assert not is_released(lock)

    node.runtime.exit("web", "app")
    await until_released(lock)
    assert not node.runtime.running(static)
    ended = await node.until_pod(phase_is("Failed"), "its last status")
    assert (ended["status"]["reason"], condition(ended, "DisruptionTarget")) == (
        "Terminated",
        "True",
    )

    logind.announce(False)
    lock = await loop.run_in_executor(None, logind.grant_lock)
    await node.create(pod(name="again", container=container_spec("quick")))
    await node.until_running("again")
    # A thread receives the lock. Stopping before that would leave it to the garbage collector.
    logind.announce(True)
    await until_released(lock)
    await inhibitor.stop()
    assert not node.runtime.running("again")
    assert "InhibitDelayMaxSec" not in caplog.text
    assert not [task for task in asyncio.all_tasks() if task.get_name().startswith(inhibitor.name)]


@pytest.mark.ci
async def test_only_what_logind_itself_broadcasts_counts(ready_node: Node, logind: Logind, caplog):
    shutdown = ready_node.kubelet.shutdown
    loop = asyncio.get_running_loop()
    inhibitor = ShutdownInhibitor(shutdown, 1001, logind.address)
    await inhibitor.start()
    lock = await loop.run_in_executor(None, logind.grant_lock)
    assert "waits only 1000 s for pods: set InhibitDelayMaxSec=1001" in caplog.text
    # Any of these pairs that counted would be a whole shutdown, which ends in a new Inhibit call.
    with open_dbus_connection(logind.address, auth_timeout=DEADLINE) as other:
        (names,) = other.send_and_get_reply(message_bus.ListNames()).body
        for name in (None, *(each for each in names if each.startswith(":"))):
            for shutting_down in (True, False):
                message = new_signal(LOGIND, "PrepareForShutdown", "b", (shutting_down,))
                message.header.fields |= {HeaderFields.destination: name} if name else {}
                other.send(message)
        other.send_and_get_reply(message_bus.GetId())  # The bus has now passed them on.
    for shutting_down in (True, False):
        logind.announce(shutting_down, "PrepareForSleep")
    for shutting_down in (False, False, True):
        logind.announce(shutting_down)
    await until_released(lock)
    await ready_node.create(pod())
    await ready_node.until_pod(phase_is("Failed"), "a rejection")
    assert shutdown.under_way
    await inhibitor.stop()


async def test_a_machine_without_a_bus_only_says_so(tmp_path: Path, caplog) -> None:
    inhibitor = ShutdownInhibitor(None, 30, f"unix:path={tmp_path}/none")
    await inhibitor.start()
    await until(lambda: "graceful node shutdown is off" in caplog.text)
    await inhibitor.stop()
