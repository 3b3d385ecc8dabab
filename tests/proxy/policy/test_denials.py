from podling.firewall.packet_rules import Call
from podling.kube.client.client import Client
from podling.kube.control.event_recorder import EventRecorder
from podling.proxy.policy.denials import PER_CALLER, PER_NODE, PERIOD, Denials


def test_a_call_is_reported_once_in_a_period_and_one_caller_cannot_silence_the_others(api):
    denials = Denials(EventRecorder(Client(api, user_agent="test"), "test", lambda: 0.0))
    call = Call(1, 2, "TCP", 80)
    assert [denials.is_due(call, now) for now in (1, 2, 1 + PERIOD)] == [True, False, True]
    scan = [denials.is_due(Call(1, 2, "TCP", port), 100) for port in range(1000)]
    assert sum(scan) == PER_CALLER
    crowd = [denials.is_due(Call(caller, 2, "TCP", 80), 100) for caller in range(10, 1000)]
    assert sum(crowd) == PER_NODE - PER_CALLER
