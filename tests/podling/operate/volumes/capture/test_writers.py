"""Which pods and processes use a volume. The test's process is their shim."""

import os

import pytest

from podling.cluster.layout import Layout
from podling.node.runtime.shim import process_table
from podling.node.runtime.shim.process_files import MARKER
from podling.operate.volumes.capture import writers
from podling.operate.volumes.capture.writers import PodWriters
from tests.podling.operate.volumes.families import IDLE, running
from tests.podling.operate.volumes.recorded_pods import A, B, mount, record


@pytest.fixture
def layout(tmp_path):
    return Layout(tmp_path)


def test_each_pod_is_found_with_those_of_its_volumes_that_are_asked_for(layout):
    mount(layout, "both", A)
    mount(layout, "both", B)
    mount(layout, "one", B, "node-2")
    mount(layout, "namesake", "shared.podling.io/a")
    assert writers.pods(layout, [A]) == {("node-1", "both"): {A}}
    assert writers.pods(layout, [A, B]) == {("node-1", "both"): {A, B}, ("node-2", "one"): {B}}


def test_a_pod_s_processes_include_descendants_and_orphans_but_none_of_another_pod(layout):
    with (
        running("sh", "-c", "setsid sh -c 'echo; read line'; true") as main,
        running(*IDLE, env=os.environ | {MARKER: "shim/db-app"}) as orphan,
        running(*IDLE, env=os.environ | {MARKER: "shim/web-app"}) as other,
    ):
        record(layout, "db", main)
        record(layout, "web", other)
        [child] = process_table.descendants(main.pid)
        found = writers.finder(layout, [("node-1", "db"), ("node-2", "web")])()
        assert {each.pid for each in found} == {main.pid, child, orphan.pid}


@pytest.mark.parametrize("change", [{}, {"finished_at": 2}, {"start_ticks": 1}, {"boot_id": "old"}])
def test_a_record_counts_only_while_its_own_process_runs(layout, change):
    with running(*IDLE) as process:
        record(layout, "db", process, **change)
        assert [*PodWriters(layout, [A]).processes()] == ([] if change else [process.pid])
        assert not list(PodWriters(layout, [B]).processes())


def test_a_damaged_record_is_not_taken_for_a_pod_that_has_stopped(layout):
    with running(*IDLE) as process:
        record(layout, "db", process)
        (layout.shim_state("node-1") / "processes/db-app.json").write_text("{]")
        with pytest.raises(OSError, match="is damaged"):
            list(PodWriters(layout, [A]).processes())


@pytest.mark.parametrize("has_namespace", [True, False])
def test_whatever_shares_a_container_s_own_mounts_belongs_to_its_pod(layout, has_namespace):
    with running(*IDLE) as main, running(*IDLE) as unmarked:
        record(layout, "db", main, has_namespace=has_namespace)
        found = writers.finder(layout, [("node-1", "db")])()
        assert (unmarked.pid in {each.pid for each in found}) == has_namespace


def test_processes_that_start_or_end_after_a_search_are_noticed(layout):
    found = PodWriters(layout, [A])
    assert ([*found.processes()], found.used) == ([], set())
    with running(*IDLE) as main:
        record(layout, "db", main)
        assert [[*found.processes()] for _ in range(3)] == [[main.pid]] * 3
        assert found.used == {A}
        with running(*IDLE, env=os.environ | {MARKER: "shim/db-app"}) as executed:
            assert {*found.processes()} == {main.pid, executed.pid}
    assert ([*found.processes()], found.used) == ([], set())


def test_volumes_that_pods_use_together_are_one_group():
    used = [{"a", "b"}, {"c", "d"}, {"b", "c"}]
    assert writers.groups("abcde", used) == [["a", "b", "c", "d"], ["e"]]
