"""What is refused before any rule of the firewall is touched."""

import pytest

from podling.cluster.machines.roster import MachineError


def test_a_link_leads_to_another_machine_and_needs_iptables(served, chaos, monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(tmp_path))
    served.join()
    refusals = {"a": "a is this machine", "z": "no machine 'z'", "c": "needs root and iptables"}
    for name, reason in refusals.items():
        with pytest.raises(MachineError, match=reason):
            chaos.cut("b", name)
    assert not served.layout.faults.exists()
