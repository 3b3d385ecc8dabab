"""What `podling status` gathers from the machines and the API."""

from podling.cluster.machines.machine_messages import Report
from podling.operate.machines import diagnosis
from podling.operate.machines.diagnosis import MachineState
from tests.podling.cluster.served import machines, node


def test_each_machine_has_its_report_or_its_time_and_the_state_of_its_node(served):
    served.join()
    a, b, c = machines()
    served.agent(a).answers["GET /v1/report"] = 200, {"version": "1.0", "serving": ["a"]}
    served.agent(b).answers["GET /v1/hello"] = 200, {"authority": "", "time": 5, "has_store": True}
    served.agent(c).close()
    nodes = [node("node-a"), node("node-b", "False"), node("node-stray")]
    served.front.answers["GET /api/v1/nodes"] = 200, {"items": nodes}
    states = diagnosis.observe(served.layout, served.cluster)
    assert states == [
        MachineState(a, Report("1.0", serving=("a",)), "True"),
        MachineState(b, None, "False", time=5),
        MachineState(c, None, lacks_node=True),
    ]
    assert "node-stray" in str(list(diagnosis.stray_nodes(served.layout, served.cluster, states)))
    served.front.close()
    (unchecked,) = diagnosis.stray_nodes(served.layout, served.cluster, states)
    assert unchecked.startswith("the Nodes were not checked")
    assert not list(diagnosis.stray_nodes(served.layout, served.cluster, states[1:]))
