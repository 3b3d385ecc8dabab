"""What `podling status` finds out about volumes."""

from podling.cluster.machines.machine_messages import Link, Report
from podling.kube import kinds
from podling.operate.machines.diagnosis import MachineState
from podling.operate.volumes.commands import survey
from tests.podling.cluster.served import machines, node
from tests.podling.diagnosis.placed_volumes import volume


def test_a_machine_counts_as_down_only_if_no_other_machine_can_reach_it(stage):
    served, (a, b, c) = stage.served, machines()
    stage.add(volume())
    served.api.add(kinds.NODE, node("node-b", unschedulable=True))
    served.agent(a).answers["POST /v1/disk"] = 200, {"aside": ["/aside/1"]}
    report = Report("1", links={"b": Link(error="timed out"), "c": Link()})
    states = [MachineState(a, report), MachineState(b, None), MachineState(c, None)]
    found = survey.situation(served.layout, served.cluster, states, 0)
    assert (found.silent, found.cordoned) == ({"node-b"}, {"node-b"})
    assert found.aside == {"node-a": ("/aside/1",)} and len(found.volumes) == 1
