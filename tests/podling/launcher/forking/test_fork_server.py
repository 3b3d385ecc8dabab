"""The fork server, as a real process: forks, reaps, lends listeners, shares the API's."""

import os
import signal
import socket

import pytest

from podling.cluster.layout import Layout
from podling.launcher.forking import fork_client, process_lock
from podling.launcher.forking.fork_client import ForkClient, ForkServerError
from podling.launcher.forking.fork_server import PROTOCOL
from tests.podling.launcher.forking.rig import LENT, fork_server, kill
from tests.waiting import wait_for


def is_refused(address: tuple[str, int]) -> bool:
    try:
        with socket.create_connection(address, timeout=30):
            return False
    except ConnectionResetError:  # It was closed just now.
        return False
    except ConnectionRefusedError:
        return True


def ask(address: tuple[str, int]) -> str:
    with socket.create_connection(address, timeout=30) as connection:
        return connection.recv(100).decode()


@pytest.mark.ci
def test_a_started_process_serves_the_shared_listener(
    layout: Layout, address: tuple[str, int]
) -> None:
    pid = ForkClient(layout).start("replica-1")
    assert ask(address) == f"replica-1 {pid}"


@pytest.mark.ci
def test_a_killed_process_costs_no_connection_while_another_one_lives(
    layout: Layout, address: tuple[str, int]
) -> None:
    client = ForkClient(layout)
    client.start("replica-1")
    other = client.start("replica-2")
    kill(layout, "replica-1")
    assert {ask(address) for _ in range(20)} == {f"replica-2 {other}"}


@pytest.mark.ci
def test_connections_are_refused_while_no_process_would_answer_them(
    layout: Layout, address: tuple[str, int]
) -> None:
    client = ForkClient(layout)
    client.start("node-1")
    assert is_refused(address)
    for _ in range(2):
        pid = client.start("replica-1")
        assert ask(address) == f"replica-1 {pid}"
        kill(layout, "replica-1")
        wait_for(lambda: is_refused(address), 30, lambda: "a refusal")
        with pytest.raises(OSError, match="in use"), socket.create_server(address):
            pass


@pytest.mark.release
def test_a_fork_server_knows_what_one_before_it_forked(
    layout: Layout, listener: socket.socket
) -> None:
    with fork_server(layout, listener):
        pid = ForkClient(layout).start("replica-1")
    with fork_server(layout, listener):
        assert ask(listener.getsockname()) == f"replica-1 {pid}"
        kill(layout, "replica-1")
        wait_for(lambda: is_refused(listener.getsockname()), 30, lambda: "a refusal")


@pytest.mark.release
def test_whatever_runs_is_killed_when_the_tether_is_cut(
    layout: Layout, listener: socket.socket
) -> None:
    with fork_server(layout, listener):
        ForkClient(layout).start("replica-1")
    read, write = os.pipe()
    with fork_server(layout, listener, read):
        ForkClient(layout).start("replica-2")
        os.close(write)
        locks = [layout.lock(name) for name in ("replica-1", "replica-2", "forkserver")]
        wait_for(lambda: not any(map(process_lock.holder, locks)), 30, lambda: "their end")
    os.close(read)


@pytest.mark.ci
def test_a_lent_listener_is_closed_with_the_last_process_that_has_it(
    layout: Layout, address: tuple[str, int]
) -> None:
    client = ForkClient(layout)
    lent = (LENT, address[1])
    for name in ("node-1", "node-2"):
        client.start(name)
        wait_for((layout.root / f"{name}.listens").exists, 30, lambda: "it to have the listener")
    kill(layout, "node-1")
    client.check_nodes()
    assert not is_refused(lent)
    kill(layout, "node-2")
    wait_for(lambda: is_refused(lent), 30, lambda: "a refusal")


@pytest.mark.ci
def test_the_same_process_is_not_started_twice(layout: Layout, address: tuple[str, int]) -> None:
    client = ForkClient(layout)
    client.start("replica-1")
    with pytest.raises(ForkServerError, match="runs already"):
        client.start("replica-1")


@pytest.mark.ci
def test_a_crash_is_written_to_the_log_of_that_process(
    layout: Layout, address: tuple[str, int]
) -> None:
    ForkClient(layout).start("crashing")
    log = layout.log("crashing")
    wait_for(lambda: log.exists() and "on purpose" in log.read_text(), 30, lambda: "the log")


def pid(layout: Layout, name: str) -> int | None:
    holder = process_lock.holder(layout.lock(name))
    return holder and holder.pid


@pytest.mark.ci
def test_a_process_that_crashed_is_started_again_and_one_that_was_killed_is_not(
    layout: Layout, address: tuple[str, int]
) -> None:
    client = ForkClient(layout)
    killed, terminated, crashed = map(client.start, ("node-1", "node-3", "replica-1"))
    for name in ("node-1", "node-3"):
        wait_for((layout.root / f"{name}.listens").exists, 30, lambda: "its start")
    os.kill(killed, signal.SIGKILL)
    os.kill(terminated, signal.SIGTERM)
    os.kill(crashed, signal.SIGUSR1)
    wait_for(lambda: pid(layout, "replica-1") not in (None, crashed), 30, lambda: "a restart")
    assert ask(address) == f"replica-1 {pid(layout, 'replica-1')}"
    assert (pid(layout, "node-1"), pid(layout, "node-3"), client.restarting()) == (None, None, [])


@pytest.mark.ci
def test_a_restart_waits_for_what_the_process_needs(
    layout: Layout, address: tuple[str, int]
) -> None:
    client = ForkClient(layout)
    for name in ("node-2", "replica-1"):
        os.kill(client.start(name), signal.SIGUSR1)
    wait_for(lambda: client.restarting() == ["node-2"], 30, lambda: "node-2 to wait alone")
    wait_for(lambda: "replica-1" not in client.restarting(), 30, lambda: "the other's restart")
    assert pid(layout, "node-2") is None
    client.start("node-1")
    wait_for(lambda: pid(layout, "node-2"), 30, lambda: "the restart")


@pytest.mark.ci
def test_a_client_of_a_later_protocol_is_refused(layout: Layout, address: tuple[str, int]) -> None:
    assert fork_client.PROTOCOL == PROTOCOL
    with socket.socket(socket.AF_UNIX) as connection, layout.reach("forkserver") as path:
        connection.connect(path)
        connection.sendall(b'{"op": "exit", "protocol": %d}\n' % (PROTOCOL + 1))
        assert b"older version" in connection.recv(1000)
    assert ForkClient(layout).answers()


@pytest.mark.ci
def test_credentials_are_written_by_a_child_that_reports_what_it_did(
    layout: Layout, address: tuple[str, int]
) -> None:
    (reported,) = ForkClient(layout).ensure_credentials()
    owner = process_lock.holder(layout.lock("forkserver"))
    assert owner is not None
    assert reported.startswith("written by ")
    assert reported != f"written by {owner.pid}"
    layout.certificate("ca").touch()
    with pytest.raises(ForkServerError, match="the authority is damaged"):
        ForkClient(layout).ensure_credentials()


@pytest.mark.ci
def test_any_failure_of_that_child_is_reported_and_leaves_the_server_alone(layout, address):
    layout.key("ca").touch()
    with pytest.raises(ForkServerError, match="nobody expected this"):
        ForkClient(layout).ensure_credentials()
    assert ForkClient(layout).answers()


def test_nonsense_is_answered_with_an_error(layout: Layout, address: tuple[str, int]) -> None:
    for request in (b"nonsense\n", b'{"op": "dance"}\n', b"[]\n", b"{}\n"):
        with socket.socket(socket.AF_UNIX) as connection, layout.reach("forkserver") as path:
            connection.connect(path)
            connection.sendall(request)
            assert b"error" in connection.recv(1000)
    assert ForkClient(layout).answers()
