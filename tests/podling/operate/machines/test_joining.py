"""What `podling join` refuses before it sends its token anywhere."""

import pytest

from podling.cluster.layout import Layout
from podling.cluster.machines.roster import MachineError
from podling.cluster.waiting import Deadline
from podling.operate.machines import joining, tokens
from tests.podling.cluster.served import machines

NOW = 1_800_000_000


def join(served, layout, pin="", ahead=0):
    pin = pin or tokens.pin(served.layout.certificate("ca").read_bytes())
    spec = joining.JoinSpec(
        machines()[0].address, tokens.Token("a" * 6, "b" * 16, pin), "d", "node"
    )
    joining.join(layout, spec, lambda: NOW + ahead, Deadline(60), print)


@pytest.mark.parametrize(
    ("options", "reason"),
    [
        ({"pin": "0" * 32}, "the token is not for the cluster at"),
        ({"ahead": 61}, "clock is 61 s ahead of that"),
        ({"ahead": -61}, "clock is 61 s behind that"),
        ({"ahead": 60}, "other machines cannot reach 127."),
    ],
)
def test_the_cluster_the_clock_and_the_own_address_are_checked(served, tmp_path, options, reason):
    authority = served.layout.certificate("ca").read_text()
    agent = served.agent(machines()[0])
    agent.answers["GET /v1/hello"] = 200, {"authority": authority, "time": NOW, "has_store": True}
    layout = Layout.at(tmp_path / "new")
    layout.create()
    with pytest.raises(MachineError, match=reason):
        join(served, layout, **options)
    assert not agent.asked("POST") and not layout.cluster_file.exists()


def test_a_server_that_is_no_agent_is_explained(served, tmp_path):
    served.agent(machines()[0]).answers["GET /v1/hello"] = 200, b"<html>"
    layout = Layout.at(tmp_path / "new")
    layout.create()
    with pytest.raises(MachineError, match="check that `podling up --advertise` ran there"):
        join(served, layout)


def test_a_directory_that_has_a_cluster_is_not_overwritten(served):
    with pytest.raises(MachineError, match="has joined that cluster before"):
        join(served, served.layout)
    served.layout.cluster_file.unlink()
    served.layout.data("replica-1").mkdir()
    with pytest.raises(MachineError, match="has the data of another cluster"):
        join(served, served.layout, pin="0" * 32)
