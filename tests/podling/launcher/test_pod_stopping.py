"""Pods get their grace periods before anything else stops, and no failing node holds that up."""

import contextlib
import json
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from podling.launcher import node_handover
from podling.launcher.pod_stopping import PodStopping, socket_name


@contextlib.contextmanager
def halt_server(layout, *reports):
    """Yield the future request to node-1, and an Event that is set before its last report."""
    is_last = threading.Event()

    def serve():
        with server.accept()[0] as connection:
            request = json.loads(connection.recv(4096))
            for report in reports[:-1]:
                connection.sendall(report)
            is_last.set()
            connection.sendall(reports[-1])
            return request

    with node_handover.offering(layout, socket_name("node-1")) as server:
        server.settimeout(60)
        with ThreadPoolExecutor() as pool:
            yield pool.submit(serve), is_last


def stop(stand_ins, grace=None):
    with PodStopping(stand_ins.layout, stand_ins.said.append).stopped(grace):
        return stand_ins.said


def test_paused_nodes_and_pods_are_woken_and_given_the_grace_period(stand_ins):
    for name in ("node-1", "node-1-shim"):
        stand_ins.start(name)
    stand_ins.start_container("node-1", "web")
    stand_ins.start_container("node-2", "of-no-shim")
    for name in ("node-1", "node-1-shim", "web", "of-no-shim"):
        stand_ins.pause(name)
    reports = b'{"pods": {"shop/web": 30}}\n{"po', b'ds": {}}\n'
    with halt_server(stand_ins.layout, *reports) as (request, is_last):
        assert not any("warning" in each for each in stop(stand_ins, 7)) and is_last.is_set()
    assert request.result() == {"version": 1, "grace": 7}
    assert stand_ins.paused() == {"of-no-shim"} and not stand_ins.started


def test_a_dead_node_process_is_started_again_to_stop_its_pods(stand_ins):
    for name in ("forkserver", "node-1-shim"):
        stand_ins.start(name)
    stand_ins.layout.lock("node-2-shim").touch()
    with halt_server(stand_ins.layout, b'{"pods": {}}\n'):
        assert stop(stand_ins) == ["starting node-1 again to stop its pods"]
    assert stand_ins.started == ["node-1"]


@pytest.mark.parametrize(
    ("report", "reason"),
    [
        (b'{"pods": {"shop/web": 30}}\n', "closed the connection"),
        (b'{"pods": {"shop/web": -1000}}\n', "they still run after their grace periods"),
    ],
)
def test_a_node_that_does_not_finish_is_left_to_its_shim(stand_ins, report, reason):
    for name in ("node-1", "node-1-shim"):
        stand_ins.start(name)
    with halt_server(stand_ins.layout, report):
        progress, warning = stop(stand_ins)
    assert progress == "stopping the pods"
    assert warning.startswith("warning: cannot stop the pods of node-1") and reason in warning
