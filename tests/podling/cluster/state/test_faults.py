"""The file of the faults in force, and what they do to each link."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from podling.cluster.layout import Layout
from podling.cluster.state import faults
from podling.cluster.state.faults import CUT, DELAY, EVERYBODY, Fault, FaultFile


@pytest.fixture
def empty(tmp_path):
    (tmp_path / "run").mkdir()
    return Layout(tmp_path)


def test_format_1_is_read_and_written(empty):
    empty.faults.write_text(Path(__file__).with_name("faults_format_1.json").read_text())
    content = faults.load(empty)
    (fault,) = content.faults
    assert str(fault) == "cut from replica-1 to everybody"
    assert not fault.is_over(129) and fault.is_over(130)
    faults.save(empty, content)
    assert faults.load(empty) == content


def test_a_fault_of_one_process_is_not_shown_as_one_of_its_whole_node():
    assert str(Fault(faults.KILL, "node-1", named=("node-1-process",))) == "killed node-1-process"
    assert str(Fault(faults.KILL, "replica-1", named=("leader",))) == "killed replica-1"


def test_a_pod_at_the_end_of_a_link_adds_nothing_that_an_earlier_shim_refuses(empty):
    pods = {"pod/a": faults.LinkedPod("default", "a", "1", "node-1", "10.44.64.2")}
    content = FaultFile(1, (Fault(faults.CUT, "pod/a", "*"),), {}, pods, filters_packets=True)
    faults.save(empty, content)
    assert faults.load(empty) == content
    first = json.loads(Path(__file__).with_name("faults_format_1.json").read_text())
    (written,) = json.loads(empty.faults.read_text())["faults"]
    assert written.keys() <= {*first["faults"][0], "namespace", "rule"}


@pytest.mark.parametrize("text", ["", "[]", '{"format": 2}', '{"format": 1, "faults": [{}]}'])
def test_a_file_that_cannot_be_understood_breaks_nothing(empty, text):
    empty.faults.write_text(text)
    assert faults.load(empty) == FaultFile()


@pytest.mark.parametrize(
    ("peer", "one_way", "affected"),
    [
        ("b", False, "ab ba"),
        ("b", True, "ab"),
        (EVERYBODY, False, "ab ac ba ca"),
        (EVERYBODY, True, "ab ac"),
    ],
)
def test_which_directions_a_cut_affects(peer, one_way, affected):
    cut = Fault(CUT, "a", peer, one_way, loss=1.0)
    assert [a + b for a in "abc" for b in "abc" if faults.effect([cut], a, b)] == affected.split()


def test_the_worst_of_several_faults_counts():
    both = Fault(DELAY, "a", EVERYBODY, delay=0.2), Fault(DELAY, "b", "a", delay=0.1, loss=0.5)
    assert faults.effect(both, "a", "b") == (0.2, 0.5)
    assert faults.effect(both, "a", "c") == (0.2, 0.0)


def test_only_current_faults_that_no_helper_holds_are_announced():
    link = Fault(faults.CUT, "node-1", "node-2", until=100.0)
    quiet = [
        replace(link, until=50.0),
        replace(link, processes=("link-fault-b",)),
        Fault(faults.KILL, "node-1"),
        Fault(faults.PAUSE, "node-1", faults.EVERYBODY),
    ]
    lasting = [Fault(kind, "a") for kind in (faults.FULL_DISK, faults.LAG, faults.DRILL)]
    content = faults.FaultFile(faults=(link, *quiet, *lasting))
    assert content.announced(50.0).faults == (link, *lasting)
    assert content.announced(50.0).links == [link] and not content.needs_process
